//! Reads the fields of a reply. A field of another type counts as missing.

use bson::{RawBsonRef, RawDocument};

pub fn value<'a>(document: &'a RawDocument, name: &str) -> Option<RawBsonRef<'a>> {
    document.get(name).ok()?
}

/// Servers and tools choose freely among the three types of numbers.
pub fn number(document: &RawDocument, name: &str) -> Option<i64> {
    match value(document, name)? {
        RawBsonRef::Int32(number) => Some(number.into()),
        RawBsonRef::Int64(number) => Some(number),
        RawBsonRef::Double(number) if number.fract() == 0.0 => Some(number as i64),
        _ => None,
    }
}

pub fn flag(document: &RawDocument, name: &str) -> bool {
    matches!(value(document, name), Some(RawBsonRef::Boolean(true)))
}

pub fn text<'a>(document: &'a RawDocument, name: &str) -> Option<&'a str> {
    value(document, name)?.as_str()
}

pub fn child<'a>(document: &'a RawDocument, name: &str) -> Option<&'a RawDocument> {
    value(document, name)?.as_document()
}

/// Milliseconds since 1970. The bound keeps the microseconds of a version from overflowing.
pub fn time(document: &RawDocument, name: &str) -> Option<u64> {
    let millis = value(document, name)?.as_datetime()?.timestamp_millis();
    u64::try_from(millis).ok().filter(|millis| *millis < 1 << 43)
}

pub fn texts<'a>(document: &'a RawDocument, name: &str) -> Vec<&'a str> {
    let items = value(document, name)
        .and_then(RawBsonRef::as_array)
        .into_iter()
        .flatten();
    items.filter_map(|item| item.ok()?.as_str()).collect()
}

/// Empty if the field is missing, and `None` if the field is no array of documents.
pub fn children<'a>(document: &'a RawDocument, name: &str) -> Option<Vec<&'a RawDocument>> {
    let Some(array) = value(document, name) else {
        return Some(Vec::new());
    };
    array
        .as_array()?
        .into_iter()
        .map(|item| item.ok()?.as_document())
        .collect()
}
