//! Expresses a record's new body as a difference from the stored body, so that a driver can send less. The server rebuilds the new body from the pieces.

use std::collections::HashMap;
use std::ops::Range;

/// The limit on the pieces of one difference. The server may have to decompress the old body once for each piece.
const MOST_PIECES: usize = 64;

/// The bytes `kept` of the old body, and then the text `added`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Piece {
    pub kept: Range<usize>,
    pub added: String,
}

/// Returns the pieces that make up `new`, or `None` if they are too many or save less than half of its bytes.
/// Both bodies are compared in parts that end with `}`, because that ends the JSON object of a holder or waiter.
pub fn splice(old: &str, new: &str) -> Option<Vec<Piece>> {
    let mut end = 0;
    let starts = old.split_inclusive('}').map(|part| {
        end += part.len();
        (part, end - part.len())
    });
    let (starts, mut pieces): (HashMap<_, _>, Vec<Piece>) = (starts.collect(), Vec::new());
    for part in new.split_inclusive('}') {
        match (starts.get(part), pieces.last_mut()) {
            // Extends the last piece if the old body continues with `part`. This comes before the use of `starts`, which has only one position for each part:
            // a user's label may contain `}`, so equal parts can occur at several positions.
            (_, Some(last)) if last.added.is_empty() && old[last.kept.end..].starts_with(part) => {
                last.kept.end += part.len()
            }
            (Some(&start), _) => pieces.push(Piece {
                kept: start..start + part.len(),
                added: String::new(),
            }),
            (None, Some(last)) => last.added += part,
            (None, None) => pieces.push(Piece {
                kept: 0..0,
                added: part.to_owned(),
            }),
        }
    }
    let added: usize = pieces.iter().map(|piece| piece.added.len()).sum();
    (added < new.len() / 2 && pieces.len() <= MOST_PIECES).then_some(pieces)
}
