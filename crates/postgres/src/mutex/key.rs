//! From a lock's name to the number that PostgreSQL's advisory locks know it by.

use crate::options::LockKey;
use ipc_mutex_backend::url::{PAIR, shown};
use percent_encoding::percent_decode_str;
use sha2::{Digest, Sha256};
use std::fmt;
use uuid::Uuid;

/// One of PostgreSQL's two separate key spaces.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Key {
    /// `pg_advisory_lock(bigint)`: what a mutex URL uses.
    Big(i64),
    /// `pg_advisory_lock(int4, int4)`: what `lock_key=64` and the package advisory-lock use.
    Pair(i32, i32),
}

/// `classid`, `objid` and `objsubid` of a key in `pg_locks`.
pub type Locator = (i64, i64, i16);

/// Which of the two a statement is written for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Shape {
    Big,
    Pair,
}

/// See [`ipc_mutex_backend::Capabilities::order_key`].
pub fn order_key(id: &str, width: LockKey) -> u64 {
    Keys::of(id, width).first.bits()
}

impl Key {
    pub fn shape(self) -> Shape {
        match self {
            Key::Big(_) => Shape::Big,
            Key::Pair(..) => Shape::Pair,
        }
    }

    /// All 64 bits.
    pub fn bits(self) -> u64 {
        let (class, object, _) = self.locator();
        class.cast_unsigned() << 32 | object.cast_unsigned()
    }

    pub fn locator(self) -> Locator {
        match self {
            Key::Big(n) => (n >> 32 & 0xffff_ffff, n & 0xffff_ffff, 1),
            Key::Pair(a, b) => (i64::from(a.cast_unsigned()), i64::from(b.cast_unsigned()), 2),
        }
    }
}

/// As the arguments of `pg_advisory_lock`.
impl fmt::Display for Key {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Key::Big(n) => write!(out, "{n}"),
            Key::Pair(a, b) => write!(out, "{a},{b}"),
        }
    }
}

/// The UUID (version 5, URL namespace) of `id`, its 16 bytes XOR-folded to 8 and then to 4, read big-endian.
fn folded(id: &str) -> i64 {
    let uuid = Uuid::new_v5(&Uuid::NAMESPACE_URL, id.as_bytes());
    let mut fold = [0_u8; 4];
    for (index, byte) in uuid.as_bytes().iter().enumerate() {
        fold[index % 4] ^= byte;
    }
    i64::from(u32::from_be_bytes(fold))
}

/// The first eight bytes of the SHA-256 of the lock's name, as two little-endian numbers: the key of the package advisory-lock.
fn wide(id: &str) -> Key {
    // A lone percent sign is the id of the empty name.
    let name: Vec<u8> = percent_decode_str(if id == "%" { "" } else { id }).collect();
    let hash = Sha256::digest(name);
    let number = |at: usize| i32::from_le_bytes(std::array::from_fn(|index| hash[at + index]));
    Key::Pair(number(0), number(4))
}

/// The keys of one lock, in the order in which they are taken. Only `lock_key=both` has a second.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Keys {
    pub first: Key,
    pub second: Option<Key>,
}

impl Keys {
    /// With 32 bits, a name has the key that ipc-mutex 1.x computes, so that old and new programs exclude each other.
    ///
    /// Behind [`PAIR`], an id may spell out its key, or choose one of its name's two keys for `lib/sets/order.js`.
    pub fn of(id: &str, width: LockKey) -> Self {
        let choice = id.strip_prefix(PAIR).and_then(|rest| rest.split('/').next());
        let spelled = choice.and_then(|key| match key.split_once(',') {
            Some((a, b)) => Some(Key::Pair(a.parse().ok()?, b.parse().ok()?)),
            None => key.parse().ok().map(Key::Big),
        });
        let (id, width) = match choice {
            Some("narrow") => (shown(id), LockKey::Narrow),
            Some("wide") => (shown(id), LockKey::Wide),
            _ => (id, width),
        };
        let (first, second) = match (spelled, width) {
            (Some(key), _) => (key, None),
            (None, LockKey::Narrow) => (Key::Big(folded(id)), None),
            (None, LockKey::Both) => (Key::Big(folded(id)), Some(wide(id))),
            (None, LockKey::Wide) => (wide(id), None),
        };
        Self { first, second }
    }

    pub fn iter(self) -> impl Iterator<Item = Key> {
        [self.first].into_iter().chain(self.second)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key_of(id: &str) -> Key {
        Keys::of(id, LockKey::Narrow).first
    }

    #[test]
    fn a_name_has_the_number_that_1_x_gives_it() {
        for (id, number) in [
            ("foo", 1_467_327_550),
            ("test", 2_619_831_090),
            ("leader-election", 3_597_615_033),
            ("my_lock", 2_692_244_975),
        ] {
            assert_eq!(key_of(id), Key::Big(number), "{id}");
        }
    }

    #[test]
    fn a_pair_is_taken_as_it_stands_and_shows_unsigned_in_pg_locks() {
        let key = key_of("\u{1}pair:-107789403,-1898803861");
        assert_eq!(key, Key::Pair(-107_789_403, -1_898_803_861));
        assert_eq!(key.locator(), (4_187_177_893, 2_396_163_435, 2));
        assert_eq!(key_of("\u{1}pair:1,2/a,b/c"), Key::Pair(1, 2));
        assert_eq!(key_of("\u{1}pair:narrow/foo"), key_of("foo"));
        assert!(matches!(key_of("pair:1,2"), Key::Big(_)));
    }
}
