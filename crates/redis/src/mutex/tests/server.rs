//! What the scripts use of a Redis: keys with an expiry, a clock that stands still, and who listens. The scripts themselves run in the Lua
//! that Redis has.

use crate::client::script::Call;
use mlua::{Function, Lua, MultiValue, Result, Table, Value as Word};
use redis::{Arg, Cmd, Value};
use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;

type Text = Rc<str>;

#[derive(Debug, Clone, Hash)]
pub enum Data {
    Text(Text),
    Sorted(BTreeMap<Text, u64>),
    Hash(BTreeMap<Text, Text>),
}

/// The state of a server, as small as it can be copied.
#[derive(Debug, Clone, Default, Hash)]
pub struct Server {
    /// Microseconds since 1970.
    pub now: u64,
    /// With the millisecond after which each is gone.
    pub keys: BTreeMap<Text, (Data, Option<u64>)>,
    /// Channels that somebody has subscribed to.
    pub heard: Vec<Text>,
    /// Channels and texts of what was published since this was last taken.
    pub published: Vec<(Text, Text)>,
    /// Whether a script's first write is refused if it needs memory.
    pub is_full: bool,
    /// Commands that are refused for a key.
    pub refused: Vec<(&'static str, Text)>,
    /// Whether the running script has written.
    pub has_written: bool,
}

impl Server {
    pub fn ms(&self) -> u64 {
        self.now / 1000
    }

    fn there(&self, key: &str) -> Option<&Data> {
        let (data, until) = self.keys.get(key)?;
        until.is_none_or(|until| self.ms() <= until).then_some(data)
    }

    fn data(&mut self, key: &str) -> Option<&mut (Data, Option<u64>)> {
        if self.there(key).is_none() {
            self.keys.remove(key);
        }
        self.keys.get_mut(key)
    }

    pub fn get(&self, key: &str) -> Option<&Text> {
        match self.there(key)? {
            Data::Text(text) => Some(text),
            _ => None,
        }
    }

    pub fn set(&mut self, key: &str, text: &str, px: u64) {
        let until = Some(self.ms() + px);
        self.keys.insert(key.into(), (Data::Text(text.into()), until));
    }

    /// Scores and members, in order.
    pub fn sorted(&self, key: &str) -> Vec<(u64, &Text)> {
        let Some(Data::Sorted(members)) = self.there(key) else {
            return Vec::new();
        };
        let mut members: Vec<_> = members.iter().map(|(name, score)| (*score, name)).collect();
        members.sort();
        members
    }

    pub fn field(&self, key: &str, name: &str) -> Option<&Text> {
        match self.there(key)? {
            Data::Hash(fields) => fields.get(name),
            _ => None,
        }
    }

    /// A key without members is no key.
    fn trim(&mut self, key: &str) {
        let is_empty = match self.keys.get(key) {
            Some((Data::Sorted(members), _)) => members.is_empty(),
            Some((Data::Hash(fields), _)) => fields.is_empty(),
            _ => false,
        };
        if is_empty {
            self.keys.remove(key);
        }
    }

    fn refusal(&mut self, words: &[Text]) -> Option<&'static str> {
        let needs_memory = matches!(&*words[0], "SET" | "ZADD" | "HSET");
        let is_meant = |(command, key): &(&str, Text)| *command == &*words[0] && Some(key) == words.get(1);
        if self.refused.iter().any(is_meant) {
            return Some("NOPERM");
        } else if needs_memory && self.is_full && !self.has_written {
            return Some("OOM");
        }
        self.has_written |= needs_memory || matches!(&*words[0], "DEL" | "ZREM" | "HDEL" | "PEXPIRE");
        None
    }

    fn command(&mut self, words: &[Text]) -> Reply {
        let key = words.get(1).map_or("", |key| &**key);
        let number = |at: usize| words[at].parse::<u64>().unwrap_or_else(|_| panic!("{words:?}"));
        match (&*words[0], &words[1..]) {
            ("TIME", []) => Reply::List(vec![
                Reply::text(&(self.now / 1_000_000).to_string()),
                Reply::text(&(self.now % 1_000_000).to_string()),
            ]),
            ("GET", [_]) => self.get(key).cloned().into(),
            ("SET", [_, text, px, _]) if &**px == "PX" => {
                self.set(key, text, number(4));
                Reply::text("OK")
            }
            ("SET", [_, text, px, _, nx]) if (&**px, &**nx) == ("PX", "NX") => {
                let is_new = self.data(key).is_none();
                if is_new {
                    self.set(key, text, number(4));
                }
                is_new.then(|| "OK".into()).into()
            }
            ("SET", [_, text, px, _, get]) if (&**px, &**get) == ("PX", "GET") => {
                let before = self.get(key).cloned();
                self.set(key, text, number(4));
                before.into()
            }
            ("SET", [_, text, keep, ..]) if &**keep == "KEEPTTL" => {
                let before = self.get(key).cloned();
                let until = self.data(key).and_then(|(_, until)| *until);
                self.keys.insert(key.into(), (Data::Text(text.clone()), until));
                before.into()
            }
            ("DEL", keys) => {
                let there: Vec<_> = keys.iter().filter(|key| self.data(key).is_some()).cloned().collect();
                there.iter().for_each(|key| drop(self.keys.remove(key)));
                Reply::Number(there.len() as i64)
            }
            ("EXISTS", keys) => Reply::Number(keys.iter().filter(|key| self.data(key).is_some()).count() as i64),
            ("PTTL", [_]) => {
                let now = self.ms();
                Reply::Number(match self.data(key) {
                    None => -2,
                    Some((_, None)) => -1,
                    Some((_, Some(until))) => (*until - now) as i64,
                })
            }
            ("PEXPIRE", [_, _]) => {
                let until = self.ms() + number(2);
                let found = self.data(key);
                let count = i64::from(found.is_some());
                found.into_iter().for_each(|(_, end)| *end = Some(until));
                Reply::Number(count)
            }
            ("ZADD", [_, _, member]) => {
                let score = number(2);
                self.data(key);
                let empty = || (Data::Sorted(BTreeMap::new()), None);
                let is_new = match self.keys.entry(key.into()).or_insert_with(empty) {
                    (Data::Sorted(members), _) => members.insert(member.clone(), score).is_none(),
                    _ => false,
                };
                Reply::Number(i64::from(is_new))
            }
            ("ZADD", [_, pairs @ ..]) => {
                let add = |pair: &&[Text]| matches!(self.command(&[&words[..2], *pair].concat()), Reply::Number(1));
                Reply::Number(pairs.chunks(2).filter(add).count() as i64)
            }
            ("ZREM", [_, names @ ..]) => {
                let found = match self.data(key) {
                    Some((Data::Sorted(members), _)) => names.iter().filter_map(|name| members.remove(name)).count(),
                    _ => 0,
                };
                self.trim(key);
                Reply::Number(found as i64)
            }
            ("ZSCORE", [_, member]) => {
                let found = self.sorted(key).into_iter().find(|(_, name)| *name == member);
                found.map(|(score, _)| score.to_string().into()).into()
            }
            ("ZRANGE", [_, _, _, _, rev, _, _, one, _]) if (&**rev, &**one) == ("REV", "1") => {
                let last = self.sorted(key).into_iter().rfind(|(score, _)| *score <= number(2));
                let words = |(score, name): (u64, &Text)| [Reply::Text(name.clone()), Reply::text(&score.to_string())];
                Reply::List(last.into_iter().flat_map(words).collect())
            }
            ("ZRANGE" | "ZREVRANGE", [_, from, to, scores @ ..]) => {
                let mut members = self.sorted(key);
                if &*words[0] == "ZREVRANGE" {
                    members.reverse();
                }
                let from: usize = from.parse().unwrap();
                let count = to.parse::<usize>().map_or(usize::MAX, |to| to + 1 - from);
                let chosen = members.into_iter().skip(from).take(count);
                Reply::List(match scores {
                    [] => chosen.map(|(_, name)| Reply::Text(name.clone())).collect(),
                    _ => chosen
                        .flat_map(|(score, name)| [Reply::Text(name.clone()), Reply::text(&score.to_string())])
                        .collect(),
                })
            }
            ("ZRANGEBYSCORE", [_, from, to, options @ ..]) => {
                let above = match from.strip_prefix('(') {
                    Some(from) => from.parse::<u64>().unwrap() + 1,
                    None => from.parse().unwrap_or(0),
                };
                let most = match options {
                    [_, _, count] => count.parse().unwrap(),
                    _ => usize::MAX,
                };
                let below = match to.strip_prefix('(') {
                    Some(to) => to.parse::<u64>().unwrap() - 1,
                    None => to.parse().unwrap_or(u64::MAX),
                };
                let chosen = self
                    .sorted(key)
                    .into_iter()
                    .filter(|(score, _)| (above..=below).contains(score));
                Reply::List(chosen.take(most).map(|(_, name)| Reply::Text(name.clone())).collect())
            }
            ("HGET", [_, field]) => self.field(key, field).cloned().into(),
            ("HSET", [_, field, text]) => {
                self.data(key);
                let empty = || (Data::Hash(BTreeMap::new()), None);
                if let (Data::Hash(fields), _) = self.keys.entry(key.into()).or_insert_with(empty) {
                    fields.insert(field.clone(), text.clone());
                }
                Reply::Number(1)
            }
            ("HDEL", [_, field]) => {
                let found = match self.data(key) {
                    Some((Data::Hash(fields), _)) => fields.remove(field).is_some(),
                    _ => false,
                };
                self.trim(key);
                Reply::Number(i64::from(found))
            }
            ("PUBLISH", [channel, text]) => {
                let is_heard = self.heard.contains(channel);
                if is_heard {
                    self.published.push((channel.clone(), text.clone()));
                }
                Reply::Number(i64::from(is_heard))
            }
            ("PUBSUB", [numsub, channel]) if &**numsub == "NUMSUB" => Reply::List(vec![
                Reply::Text(channel.clone()),
                Reply::Number(i64::from(self.heard.contains(channel))),
            ]),
            _ => panic!("no script says {words:?}"),
        }
    }
}

enum Reply {
    Nil,
    Number(i64),
    Text(Text),
    List(Vec<Reply>),
}

impl Reply {
    fn text(text: &str) -> Self {
        Self::Text(text.into())
    }

    fn into_lua(self, lua: &Lua) -> Result<Word> {
        Ok(match self {
            Reply::Nil => Word::Boolean(false),
            Reply::Number(number) => Word::Number(number as f64),
            Reply::Text(text) => Word::String(lua.create_string(&*text)?),
            Reply::List(parts) => {
                let parts: Result<Vec<Word>> = parts.into_iter().map(|part| part.into_lua(lua)).collect();
                Word::Table(lua.create_sequence_from(parts?)?)
            }
        })
    }
}

impl From<Option<Text>> for Reply {
    fn from(text: Option<Text>) -> Self {
        text.map_or(Reply::Nil, Reply::Text)
    }
}

/// Runs scripts on a [`Server`].
pub struct Interpreter {
    lua: Lua,
    server: Rc<RefCell<Server>>,
    scripts: RefCell<HashMap<Text, Function>>,
    /// A part of the scripts and its wrong replacement, to show that the model notices.
    pub mistake: Option<(&'static str, &'static str)>,
}

impl Interpreter {
    pub fn new() -> Self {
        let (lua, server) = (Lua::new(), Rc::<RefCell<Server>>::default());
        let call = |is_protected: bool| {
            let called = server.clone();
            lua.create_function(move |lua, words: MultiValue| {
                let (words, mut server) = (Vec::from_iter(words.iter().map(written)), called.borrow_mut());
                match server.refusal(&words) {
                    None => server.command(&words).into_lua(lua),
                    Some(code) if is_protected => lua.create_table_from([("err", code)]).map(Word::Table),
                    Some(code) => Err(mlua::Error::runtime(code)),
                }
            })
        };
        let redis = lua.create_table().unwrap();
        redis.set("pcall", call(true).unwrap()).unwrap();
        redis.set("call", call(false).unwrap()).unwrap();
        lua.globals().set("redis", redis).unwrap();
        Self {
            lua,
            server,
            scripts: RefCell::default(),
            mistake: None,
        }
    }

    /// What the server answers to a call. The clock moves on by a microsecond, so that no two questions are asked at the same time.
    pub fn run(&self, server: &mut Server, call: &Call) -> Value {
        let command = call.command(false);
        let mut words = words(&command).skip(1);
        let digest = words.next().unwrap();
        let keys: usize = words.next().unwrap().parse().unwrap();
        let lua = &self.lua;
        let keys = lua.create_sequence_from(words.by_ref().take(keys)).unwrap();
        let arguments = lua.create_sequence_from(words).unwrap();
        lua.globals().set("KEYS", keys).unwrap();
        lua.globals().set("ARGV", arguments).unwrap();
        let load = || {
            let command = call.command(true);
            let text = self::words(&command).nth(1).unwrap();
            let text = match self.mistake {
                Some((right, wrong)) => text.replace(right, wrong),
                None => text.to_owned(),
            };
            lua.load(text).into_function().unwrap()
        };
        let script = self
            .scripts
            .borrow_mut()
            .entry(digest.into())
            .or_insert_with(load)
            .clone();
        server.now += 1;
        std::mem::swap(&mut *self.server.borrow_mut(), server);
        let answer: Word = script.call(()).unwrap_or_else(|error| panic!("{error}"));
        std::mem::swap(&mut *self.server.borrow_mut(), server);
        server.has_written = false;
        answered(&answer)
    }
}

fn words(command: &Cmd) -> impl Iterator<Item = &str> {
    command.args_iter().map(|word| match word {
        Arg::Simple(bytes) => std::str::from_utf8(bytes).unwrap(),
        _ => panic!("no such argument is sent"),
    })
}

/// A word of a command as Redis reads it from Lua.
fn written(word: &Word) -> Text {
    match word {
        Word::String(text) => (&*text.to_str().unwrap()).into(),
        Word::Integer(number) => number.to_string().into(),
        Word::Number(number) => format!("{number:.0}").into(),
        other => panic!("{other:?} is no word of a command"),
    }
}

/// What a script returns, as Redis answers it.
fn answered(word: &Word) -> Value {
    match word {
        Word::String(text) => Value::BulkString(text.as_bytes().to_vec()),
        Word::Integer(number) => Value::Int(*number),
        Word::Number(number) => Value::Int(*number as i64),
        Word::Table(error) if error.contains_key("err").unwrap() => redis::parse_redis_value(b"-ERR\r\n").unwrap(),
        Word::Table(parts) => Value::Array(
            Table::sequence_values(parts)
                .map(|part| answered(&part.unwrap()))
                .collect(),
        ),
        Word::Nil | Word::Boolean(false) => Value::Nil,
        other => panic!("{other:?} is no answer"),
    }
}
