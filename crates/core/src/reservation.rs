//! What a store does for reservations: it reads, swaps and lists one record per name. The rules are in `lib/reservations/`, and no store reads a body.
//!
//! The last runs of jobs are records too, in a [`Space`] of their own. Their rules are in `lib/runs/run-record.js`.
//!
//! All times are milliseconds on the store's clock.

use std::sync::Arc;

/// A kind of record. No operation on one space shows or changes a record of another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Space {
    Reservation,
    Run,
}

impl Space {
    /// The word in the names of keys and files.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Reservation => "reservation",
            Self::Run => "run",
        }
    }
}

/// One state of a record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Version {
    /// Grows with every write of a key, also across deletion and if the body stays the same. Below 2^53.
    pub number: u64,
    /// Whatever the store needs besides `number` to make a swap conditional on this state.
    pub tag: Option<Arc<str>>,
}

impl From<u64> for Version {
    fn from(number: u64) -> Self {
        Self { number, tag: None }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    pub version: Version,
    /// The store's time at some moment of the exchange that wrote the record.
    pub written_at: u64,
    pub body: Arc<str>,
}

impl Record {
    /// The stored value of a record, for a store that keeps no time of writing itself: the time, a space, and the body.
    pub fn encode(written_at: u64, body: &str) -> String {
        format!("{written_at} {body}")
    }

    /// The reverse of [`Self::encode`]. A value in another format gives an empty body.
    pub fn decode(version: u64, value: &[u8]) -> Self {
        let parts = str::from_utf8(value).ok().and_then(split_number);
        let (written_at, body) = parts.unwrap_or_default();
        Self {
            version: version.into(),
            written_at,
            body: body.into(),
        }
    }
}

/// A leading number, and what follows the space after it.
pub fn split_number(text: &str) -> Option<(u64, &str)> {
    let (digits, rest) = text.split_once(' ')?;
    Some((digits.parse().ok().filter(|number| *number < 1 << 53)?, rest))
}

/// A compare-and-swap. At least one of `expect` and `body` is given.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Swap {
    /// `None`: the record must be absent.
    pub expect: Option<Version>,
    /// One line of text. `None` deletes the record.
    pub body: Option<Arc<str>>,
    /// The length of the reservation, if it has one. The store may remove the record after that.
    pub life: Option<u64>,
}

impl Swap {
    pub fn expected_number(&self) -> Option<u64> {
        self.expect.as_ref().map(|version| version.number)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Operation {
    /// Shows every swap that was complete when the call began.
    Read(Arc<str>),
    /// Atomic. After an error it may have happened, or may still happen. If the store has sent the swap twice, the second copy may conflict only because
    /// the first took effect. A store that cannot rule this out fails with `Connect`.
    Swap(Arc<str>, Swap),
    /// The page at `cursor`, or the first page. If there are `prefixes`, the store may leave out the ids that begin with none of them.
    List {
        cursor: Option<String>,
        prefixes: Vec<String>,
    },
}

/// What the rules must know of a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Terms {
    /// By how much a reading of the store's clock may lag, because the store rounds its time down.
    pub resolution: u64,
    /// How long after a reservation's end a client may delete its record as garbage. `None` if the store removes records itself.
    pub sweep_after: Option<u64>,
    /// Whether concurrent reads now share a request, and cost the server so little that a client may poll thousands of records.
    pub has_cheap_reads: bool,
}

impl Terms {
    /// The terms of a store whose clock shows milliseconds, and that removes no record by itself.
    pub const PLAIN: Self = Self {
        resolution: 1,
        sweep_after: Some(0),
        has_cheap_reads: false,
    };
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answer {
    /// Whether a swap took place. If so, `records` has exactly what it wrote. Otherwise `records` is as a read gives it.
    pub swapped: bool,
    /// The records, each with its id.
    pub records: Vec<(Arc<str>, Record)>,
    /// The cursor of the next page, if there is one.
    pub next: Option<String>,
    /// The store's time at some moment of this call.
    pub now: u64,
    pub terms: Terms,
}

impl Answer {
    /// The answer to a read or a swap.
    pub fn one(id: Arc<str>, swapped: bool, record: Option<Record>, now: u64, terms: Terms) -> Self {
        Self {
            swapped,
            ..Self::page(Vec::from_iter(record.map(|record| (id, record))), None, now, terms)
        }
    }

    pub fn page(records: Vec<(Arc<str>, Record)>, next: Option<String>, now: u64, terms: Terms) -> Self {
        Self {
            swapped: false,
            records,
            next,
            now,
            terms,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Record;

    #[test]
    fn a_value_keeps_its_time_and_body_and_a_foreign_one_has_no_body() {
        let record = Record::decode(7, Record::encode(1234, "{\"owner\":\"a b\"}").as_bytes());
        assert_eq!(
            (record.version.number, record.written_at, &*record.body),
            (7, 1234, "{\"owner\":\"a b\"}")
        );
        for foreign in [&b""[..], b"text", b"x {}", b"99999999999999999 {}", b"1 \xff"] {
            assert_eq!(&*Record::decode(7, foreign).body, "");
        }
    }
}
