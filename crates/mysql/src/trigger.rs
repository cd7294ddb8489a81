//! Finds out what a swap has written if the table has a trigger, as audit tools and online schema changes add.
//!
//! A swap reports its new version as the statement's insert id, and the server forgets that id when it runs a trigger.
//! The version then comes from the read that each exchange ends with.
//! That read normally follows the commit, so another process may have written the row again. Once a process has met a trigger, it reads before the commit.

use ipc_mutex_core::error::{Error, Kind, Result};
use ipc_mutex_records::store::{Record, Swap};

/// Returns whether `swap` took place, and its record. The server has reported an affected row for it, but no version, and the read has shown `read`.
pub fn recognize(swap: &Swap, read: Option<Record>) -> Result<(bool, Option<Record>)> {
    let Some(body) = &swap.body else {
        // A deletion has no version to report.
        return Ok((true, None));
    };
    let is_shown = read.as_ref().is_some_and(|record| record.body == *body);
    // An `UPDATE` affects a row only if it writes it. An `INSERT` that conflicts may count as affected too.
    if !is_shown && swap.expect.is_some() {
        // The kind `Connect` makes callers treat this like a lost answer.
        let message = "a trigger on the table of locks has hidden the result of a write";
        return Err(Error::new(Kind::Connect, message));
    }
    Ok((is_shown, read))
}
