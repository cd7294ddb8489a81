//! Typed access to the fields of a BSON reply. A field that does not have the requested type counts as missing.

use bson::{RawBsonRef, RawDocument};

pub fn value<'a>(document: &'a RawDocument, name: &str) -> Option<RawBsonRef<'a>> {
    document.get(name).ok()?
}

/// An integer field. It may be stored as a 32-bit integer, a 64-bit integer or a double, because servers and tools use all three.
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

/// A date field, in milliseconds since 1970. A date from 2^43 ms on counts as missing.
/// A record's version is such a time in microseconds, and the bound keeps that multiplication from overflowing.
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

/// The documents in the array `name`. Empty if the field is missing, and `None` if the field is not an array of documents.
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
