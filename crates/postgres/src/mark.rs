//! The mark of `once()`: a row in a table that the operator creates. Concurrent calls share one statement.
//!
//! A broken connection frees an advisory lock at once, often while its job's mark is being written. The caller must then find out whose mark is stored.
//! So the write before a job first learns the id of its transaction, as its *receipt*. Once the caller has the lock again, it compares that id with two
//! system columns of the row: `xmin` names the writer, and `xmax` the last transaction that has locked the row. Both must match.
//!
//! `xmax` guards against a job that runs twice. A write without a receipt, such as that after a run with `retry`, locks the row even if it finds its
//! period marked, and its caller has run the job. A write with a receipt does not lock such a row, because its caller leaves the job to the row's writer.
//!
//! After a crash or a failover, a server gives out again the transaction ids that its log has not kept. So a receipt also has the server's start time
//! and the time of the write. A failover changes the start time. Recovery from a crash may keep the start time, but resets the server's statistics.
//! So a receipt counts only if the start time is the same, and the last reset came before the write.

use super::client::access;
use super::client::connection::Rows;
use super::client::definition::{quoted, with_grants};
use super::client::fault;
use super::client::login::Login;
use super::session::pool::{Pool, closed};
use crate::options::Options;
use async_trait::async_trait;
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use ipc_mutex_backend::options::{Credentials, RemoteOptions};
use ipc_mutex_backend::schema::{Rights, Schema};
use ipc_mutex_backend::task::batcher::{Batcher, Exchange, Part};
use ipc_mutex_backend::{MarkStorage, Receipt};
use ipc_mutex_core::error::{Condition, Error, Kind, Result};
use ipc_mutex_core::mark::Listed;
use serde_json::json;
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use tokio::time::timeout;
use tokio_postgres::SimpleQueryRow;
use tokio_postgres::error::SqlState;

/// The most calls in one statement, and the most rows in one page of a listing.
const BATCH: usize = 1000;
/// A B-tree takes every text of up to this many bytes. It takes a longer one only if the text compresses well.
const INDEXABLE: usize = 2692;
/// Begins the digest of an id. No lock's id contains a slash.
const DIGEST: &str = "sha256/";
/// Makes the commit wait for the disk even if `synchronous_commit` is off, so that a mark is on disk before its job starts.
const DURABLE: &str = "SELECT pg_catalog.set_config('synchronous_commit', 'on', true) \
     WHERE pg_catalog.current_setting('synchronous_commit') = 'off'";
/// Makes the planner use the index. If the statistics show a few rows in a large file, it would otherwise read that file for each mark,
/// or start a JIT compilation.
const BY_INDEX: &str = "SET LOCAL enable_seqscan = off; SET LOCAL jit = off";
/// Gives the receipt of the open transaction. The id is cut to its lower 32 bits, because `xmin` and `xmax` have only those.
pub const NUMBER: &str = "SELECT pg_catalog.concat_ws(' ', pg_catalog.txid_current() % 4294967296, \
     EXTRACT(epoch FROM pg_catalog.pg_postmaster_start_time()), EXTRACT(epoch FROM pg_catalog.now()))";
/// The server's time of start, and when its statistics began.
const SERVER_TIMES: &str = "EXTRACT(epoch FROM pg_catalog.pg_postmaster_start_time()), \
     EXTRACT(epoch FROM pg_catalog.pg_stat_get_bgwriter_stat_reset_time())";

/// The SQL for an operator.
pub fn schema(options: &RemoteOptions, credentials: &Credentials, rights: Rights) -> Schema {
    let name = &Options::of(options).marks;
    let columns = "id text PRIMARY KEY, period bigint NOT NULL";
    let definition = format!("CREATE TABLE IF NOT EXISTS {} ({columns})", quoted(name));
    let privileges = match rights {
        Rights::Read => "SELECT",
        Rights::Write => "SELECT, INSERT, UPDATE",
    };
    with_grants(name, vec![definition], privileges, credentials)
}

/// Where the statements about marks run.
pub trait Database: Clone + 'static {
    fn login(&self) -> &Login;

    /// Executes the statements of `sql` in one transaction.
    async fn commit(&self, sql: &str) -> Result<Rows>;

    /// The same, in two round trips: `begun` gets the answer to [`NUMBER`] before `sql` leaves.
    async fn commit_numbered(&self, sql: &str, begun: Rc<dyn Fn(&Rows)>) -> Result<Rows>;
}

impl Database for Rc<Pool> {
    fn login(&self) -> &Login {
        &self.login
    }

    async fn commit(&self, sql: &str) -> Result<Rows> {
        self.run(&[sql]).await
    }

    async fn commit_numbered(&self, sql: &str, begun: Rc<dyn Fn(&Rows)>) -> Result<Rows> {
        self.run_after(NUMBER, begun, sql).await
    }
}

pub struct Marks<D: Database> {
    raises: Rc<Batcher<Table<D>>>,
    checks: Rc<Batcher<Checks<D>>>,
}

impl<D: Database> Marks<D> {
    pub fn new(database: D) -> Self {
        Self {
            raises: Batcher::new(Table(database.clone()), 1),
            checks: Batcher::new(Checks(Table(database)), 1),
        }
    }

    /// Raises the mark of `id`, and returns the previous period. A long id is stored as its digest only if the index refuses the id itself,
    /// because stored marks are under the id wherever it fits.
    async fn raise(&self, id: Arc<str>, period: u64, receipt: Option<Receipt>) -> Result<u64> {
        if id.len() <= INDEXABLE {
            return self.raise_row(id, period, receipt).await;
        }
        let digest = digest(&id);
        if self.raise_row(digest.clone(), 0, None).await? == 0 {
            match self.raise_row(id, period, receipt.clone()).await {
                Err(error) if fault::has_state(&error, &SqlState::PROGRAM_LIMIT_EXCEEDED) => {}
                outcome => return outcome,
            }
        }
        self.raise_row(digest, period, receipt).await
    }

    async fn raise_row(&self, id: Arc<str>, period: u64, receipt: Option<Receipt>) -> Result<u64> {
        let raise = Raise { id, period, receipt };
        let raised = async { self.raises.submit(raise).await.map_err(closed)? };
        self.raises.exchange.0.login().budget.with_priority(raised).await
    }
}

#[async_trait(?Send)]
impl<D: Database> MarkStorage for Marks<D> {
    async fn raise_mark(&self, id: Arc<str>, period: u64) -> Result<u64> {
        self.raise(id, period, None).await
    }

    async fn claim_mark(&self, id: Arc<str>, period: u64, receipt: Receipt) -> Result<u64> {
        self.raise(id, period, Some(receipt)).await
    }

    async fn owns_mark(&self, id: Arc<str>, receipts: Vec<String>) -> Result<bool> {
        self.checks.submit(Check { id, receipts }).await.map_err(closed)?
    }

    /// Sets the mark to 0, because a role need not have the right to delete.
    async fn clear_mark(&self, id: Arc<str>) -> Result<()> {
        let table = &self.raises.exchange;
        let (name, id, digest) = (table.name(), text(&id), text(&digest(&id)));
        let sql = format!("UPDATE {name} SET period = 0 WHERE id IN ({id}, {digest})");
        table.execute(&sql, Rights::Write).await.map(drop)
    }

    async fn list_marks(&self) -> Result<Vec<Listed>> {
        let mut marks = Vec::<Listed>::new();
        loop {
            let page = self
                .raises
                .exchange
                .page(marks.last().map_or("", |last| &last.id))
                .await?;
            let is_last = page.len() < BATCH;
            marks.extend(page.into_iter().map(|(id, period)| Listed {
                is_digest: id.starts_with(DIGEST),
                id,
                period: Some(period),
            }));
            if is_last {
                return Ok(marks);
            }
        }
    }
}

struct Raise {
    id: Arc<str>,
    period: u64,
    receipt: Option<Receipt>,
}

/// Periods by id. All processes lock rows in the order of this map, so their statements cannot deadlock.
type Periods = BTreeMap<Arc<str>, u64>;

struct Table<D>(D);

impl<D: Database> Exchange for Table<D> {
    type Item = Raise;
    type Answer = Result<u64>;

    /// A row that the index may refuse is written alone, so that its error fails no other call.
    fn fitting<'a>(&self, waiting: impl Iterator<Item = &'a Raise>) -> usize {
        let is_safe = |raise: &&Raise| raise.period == 0 || raise.id.len() <= INDEXABLE;
        waiting.take(BATCH).take_while(is_safe).count()
    }

    async fn send(&self, parts: Vec<Part<Self>>) {
        let mut wanted = Periods::new();
        for part in &parts {
            raise_in(&mut wanted, &part.item);
        }
        let mut marks = self.raise_all(wanted, receipts(&parts)).await;
        for part in parts {
            let previous = marks.as_mut().map(|marks| raise_in(marks, &part.item));
            part.answer(previous.map_err(|error| error.clone()));
        }
    }
}

impl<D: Database> Table<D> {
    /// Raises the marks to the `wanted` periods, and returns the previous ones. A read uses the same statement with the period 0, so a missing permission
    /// to write shows before the job runs.
    ///
    /// The last subquery sees a row as of the statement's start, and so misses a concurrent write. A mark that is not among the `raised marks`
    /// therefore counts as having had at least its wanted period.
    async fn raise_all(&self, wanted: Periods, receipts: Vec<Receipt>) -> Result<Periods> {
        let pairs = Vec::from_iter(wanted.iter().map(|(id, period)| (&**id, period)));
        let (table, pairs) = (self.name(), text(&json!(pairs).to_string()));
        let (insert, floor) = match receipts.is_empty() {
            true => (String::new(), "0".to_owned()),
            // This extra insert waits for a concurrent write of the row, and locks no row. It also creates a missing row, so the upsert below
            // takes its update path. That path leaves the transaction's id in `xmax`, where `Check::is_proved_by` expects it.
            false => (
                format!(
                    "INSERT INTO {table} (id, period) SELECT pair->>0, 0 FROM pg_catalog.json_array_elements({pairs}::json) pairs(pair) \
                     WHERE pair->>1 <> '0' ON CONFLICT (id) DO NOTHING; "
                ),
                format!("GREATEST((SELECT mark.period FROM {table} mark WHERE mark.id = wanted.id), 0)"),
            ),
        };
        let sql = format!(
            "{insert}WITH \"wanted marks\" AS (SELECT pair->>0 AS id, (pair->>1)::bigint AS period, place \
             FROM pg_catalog.json_array_elements({pairs}::json) WITH ORDINALITY pairs(pair, place)), \
             \"raised marks\" AS (INSERT INTO {table} AS mark (id, period) SELECT id, period FROM \"wanted marks\" wanted WHERE period > {floor} ORDER BY place \
             ON CONFLICT (id) DO UPDATE SET period = excluded.period WHERE mark.period < excluded.period RETURNING id) \
             SELECT pg_catalog.json_agg(GREATEST((SELECT mark.period FROM {table} mark WHERE mark.id = wanted.id), \
             CASE WHEN wanted.id IN (SELECT id FROM \"raised marks\") THEN 0 ELSE wanted.period END)::bigint ORDER BY place) \
             FROM \"wanted marks\" wanted"
        );
        let rows = match receipts.is_empty() {
            true => self.execute(&sql, Rights::Write).await?,
            false => self.execute_with_receipts(&sql, receipts).await?,
        };
        let previous = rows
            .last()
            .and_then(|row| serde_json::from_str::<Vec<u64>>(row.try_get(0).ok()??).ok())
            .filter(|previous| previous.len() == wanted.len())
            .ok_or_else(|| fault::not_postgresql(&self.0.login().endpoints.current().to_string()))?;
        Ok(wanted.into_keys().zip(previous).collect())
    }

    /// The ids and periods that follow the id `after`, in order.
    async fn page(&self, after: &str) -> Result<Vec<(String, u64)>> {
        let (table, after, login) = (self.name(), text(after), self.0.login());
        let sql = format!(
            "SELECT COALESCE(pg_catalog.json_agg(pg_catalog.json_build_array(id, period) ORDER BY id), '[]') \
             FROM (SELECT id COLLATE \"default\" AS id, period::bigint FROM {table} WHERE id > {after} AND period > 0 ORDER BY 1 LIMIT {BATCH}) page"
        );
        let rows = timeout(login.options.connect_timeout, self.execute(&sql, Rights::Read)).await;
        let rows = rows.map_err(|_| fault::timed_out(login))??;
        let page = column(&rows, 0).and_then(|page| serde_json::from_str(page).ok());
        page.ok_or_else(|| fault::not_postgresql(&login.endpoints.current().to_string()))
    }

    async fn execute_with_receipts(&self, sql: &str, receipts: Vec<Receipt>) -> Result<Rows> {
        let sql = self.with_settings(sql);
        let begun = move |rows: &Rows| {
            for receipt in &receipts {
                receipt.set(column(rows, 0).map(str::to_owned));
            }
        };
        let rows = self.0.commit_numbered(&sql, Rc::new(begun)).await;
        self.judged(rows, Rights::Write)
    }

    async fn execute(&self, sql: &str, needs: Rights) -> Result<Rows> {
        self.judged(self.0.commit(&self.with_settings(sql)).await, needs)
    }

    /// The answer to a message from [`Self::with_settings`], without the rows of its check.
    fn judged(&self, outcome: Result<Rows>, needs: Rights) -> Result<Rows> {
        let mut rows = outcome.map_err(|error| self.with_advice(error, needs))?;
        access::check_visible(&rows, &self.name(), || self.0.login().endpoints.current().to_string())?;
        rows.retain(|row| !access::is_plan(row));
        Ok(rows)
    }

    /// Puts the transaction's settings and the checks of [`access`] before `sql`. The URL's search path applies only if the role's own path has no table of marks,
    /// because marks that are already stored there must keep counting.
    fn with_settings(&self, sql: &str) -> String {
        let search = Options::of(&self.0.login().options).search_path.as_ref().map(|path| {
            let (path, table) = (text(path), self.name());
            format!("SELECT pg_catalog.set_config('search_path', {path}, true) WHERE pg_catalog.to_regclass('{table}') IS NULL; ")
        });
        let strangers = access::refuse_strangers(&Options::of(&self.0.login().options).marks);
        let (search, plan) = (search.unwrap_or_default(), access::explain_read(&self.name(), "id"));
        format!("{search}{DURABLE}; {BY_INDEX}; {plan}; {strangers}; {sql}")
    }

    fn name(&self) -> String {
        quoted(&Options::of(&self.0.login().options).marks)
    }

    fn with_advice(&self, error: Error, needs: Rights) -> Error {
        let schema = schema(&self.0.login().options, &self.0.login().credentials, needs);
        let (kind, message, condition) = if fault::has_state(&error, &SqlState::UNDEFINED_TABLE) {
            // The table may exist after all: the server skips the schemas of a search path that the role may not use.
            let place = match Options::of(&self.0.login().options).search_path {
                Some(_) => " in a schema that the role may use",
                None => "",
            };
            (
                Kind::Server,
                format!(
                    "jobs need a table{place}: give all processes the option {{ table: true }}, or run {}",
                    schema.in_one_line()
                ),
                Some(Condition::TableMissing),
            )
        } else if fault::needs_grant(&error) {
            (
                Kind::Auth,
                format!("jobs need the use of the schema, and: {}", schema.grants_in_one_line()),
                None,
            )
        } else {
            return access::with_revoke(&Options::of(&self.0.login().options).marks, error);
        };
        Error {
            kind,
            message,
            condition,
            ..error
        }
    }
}

/// Asks whether the mark of `id` was written with one of the `receipts`.
struct Check {
    id: Arc<str>,
    receipts: Vec<String>,
}

impl Check {
    fn is_proved_by(&self, row: &SimpleQueryRow) -> bool {
        let [Some(xmin), Some(xmax), Some(started), Some(reset)] = [1, 2, 3, 4].map(|at| row.try_get(at).ok()?) else {
            return false;
        };
        let own = Vec::from_iter(self.receipts.iter().filter_map(|own| lasting_id(own, started, reset)));
        own.contains(&xmin) && own.contains(&xmax)
    }
}

/// Sends concurrent checks as one statement. After a broken connection, all jobs of a burst check their marks, and fencing tokens would wait behind
/// one statement for each job.
struct Checks<D>(Table<D>);

impl<D: Database> Exchange for Checks<D> {
    type Item = Check;
    type Answer = Result<bool>;

    fn fitting<'a>(&self, waiting: impl Iterator<Item = &'a Check>) -> usize {
        waiting.take(BATCH).count()
    }

    async fn send(&self, parts: Vec<Part<Self>>) {
        let spellings = |part: &Part<Self>| [part.item.id.to_string(), digest(&part.item.id).to_string()];
        let ids = Vec::from_iter(parts.iter().flat_map(spellings));
        let (table, ids) = (self.0.name(), text(&json!(ids).to_string()));
        // `LIMIT` keeps the planner from a join that reads all marks.
        let sql = format!(
            "SELECT (wanted.place - 1) / 2, mark.xmin, mark.xmax, {SERVER_TIMES} \
             FROM pg_catalog.json_array_elements_text({ids}::json) WITH ORDINALITY wanted(id, place) \
             CROSS JOIN LATERAL (SELECT xmin, xmax FROM {table} stored WHERE stored.id = wanted.id AND stored.period > 0 LIMIT 1) mark"
        );
        let rows = match self.0.execute(&sql, Rights::Write).await {
            Ok(rows) => rows,
            Err(error) if error.kind == Kind::Connect => {
                return parts.into_iter().for_each(|part| part.answer(Err(error.clone())));
            }
            // After any other error, no mark counts as the caller's own. The table may be a view, which has no system columns, or the role may have
            // rights on single columns only, which do not cover system columns.
            Err(_) => Rows::new(),
        };
        let placed = |row: SimpleQueryRow| Some((row.try_get(0).ok()??.parse::<usize>().ok()?, row));
        let rows = BTreeMap::from_iter(rows.into_iter().filter_map(placed));
        for (place, part) in parts.into_iter().enumerate() {
            let is_own = rows.get(&place).is_some_and(|row| part.item.is_proved_by(row));
            part.answer(Ok(is_own));
        }
    }
}

/// The receipts that a statement for `parts` fills in. If several parts write one row, none of them gets a receipt: they share a transaction id,
/// so each would take the mark for its own.
fn receipts<D: Database>(parts: &[Part<Table<D>>]) -> Vec<Receipt> {
    let mut by_id = BTreeMap::new();
    for Raise { id, receipt, .. } in parts.iter().map(|part| &part.item).filter(|raise| raise.period > 0) {
        by_id
            .entry(id)
            .and_modify(|only| *only = None)
            .or_insert_with(|| receipt.clone());
    }
    by_id.into_values().flatten().collect()
}

/// A column of the last row.
fn column(rows: &Rows, at: usize) -> Option<&str> {
    rows.last()?.try_get(at).ok()?
}

/// The transaction id in `receipt`, unless a server with these [times](SERVER_TIMES) may have given it out again.
fn lasting_id<'a>(receipt: &'a str, started: &str, reset: &str) -> Option<&'a str> {
    let mut words = receipt.split(' ');
    let (id, its_start, written) = (words.next()?, words.next()?, words.next()?);
    (its_start == started && reset.parse::<f64>().ok()? < written.parse().ok()?).then_some(id)
}

/// Returns the previous period.
fn raise_in(periods: &mut Periods, raise: &Raise) -> u64 {
    let period = periods.entry(raise.id.clone()).or_default();
    std::mem::replace(period, raise.period.max(*period))
}

fn digest(id: &str) -> Arc<str> {
    format!("{DIGEST}{}", URL_SAFE_NO_PAD.encode(Sha256::digest(id))).into()
}

/// `value` as an expression of SQL. Text travels in Base64, because a pooled connection takes no parameters.
fn text(value: &str) -> String {
    let encoded = STANDARD.encode(value);
    format!("(pg_catalog.convert_from(pg_catalog.decode('{encoded}', 'base64'), 'UTF8') COLLATE \"default\")")
}
