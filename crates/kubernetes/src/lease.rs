//! Converts between the lock engine's versioned records and Kubernetes Lease objects, and builds the queries for them.
//! A record's body is an annotation of its Lease.

use super::client::reply::milliseconds;
use ipc_mutex_backend::url::standard::encode;
use ipc_mutex_core::error::{Error, Kind, Result};
use ipc_mutex_records::store::{Key, Record, Space, Swap, Version};
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

const SPACE_LABEL: &str = "ipc-mutex/space";
const HASH_LABEL: &str = "ipc-mutex/hash";
const ID: &str = "ipc-mutex/id";
const BODY: &str = "ipc-mutex/record";
/// The annotation with the `resourceVersion` that a write replaces. It makes every update a change.
/// Kubernetes keeps the version if an update changes nothing, so two swaps that expect the same version could otherwise both succeed.
const FOLLOWS: &str = "ipc-mutex/follows";
/// How many characters of the id appear in a Lease's name.
const READABLE: usize = 40;
const PAGE_SIZE: usize = 500;
const VERSION_LIMIT: u64 = 1 << 53;

fn hash(key: &Key) -> String {
    let digest = Sha256::digest(format!("{}/{}", key.space.name(), key.id));
    format!(
        "{:032x}",
        digest[..16]
            .iter()
            .fold(0, |number, &byte| (number << 8) | u128::from(byte))
    )
}

/// The name of the Lease for `key`.
/// Kubernetes allows few characters in names, so the name has a simplified id for people to read, and a hash that makes it unique.
pub fn name(key: &Key) -> String {
    let id = percent_decode_str(&key.id).decode_utf8_lossy().to_ascii_lowercase();
    let words = id
        .split(|char: char| !char.is_ascii_alphanumeric())
        .filter(|word| !word.is_empty());
    let mut readable = Vec::from_iter(words).join("-");
    readable.truncate(READABLE);
    format!("ipc-mutex-{}-{readable}-{}", key.space.name(), hash(key))
}

/// The query for all Leases of `space`.
pub fn in_space(space: Space) -> String {
    format!("?labelSelector={}", encode(&format!("{SPACE_LABEL}={}", space.name())))
}

/// The query for one page of the Leases of `space`.
pub fn page(space: Space, cursor: Option<&str>) -> String {
    format!(
        "{}&limit={PAGE_SIZE}&continue={}",
        in_space(space),
        encode(cursor.unwrap_or_default())
    )
}

/// The query for the Leases of `keys`.
pub fn among(keys: &[&Key]) -> String {
    let hashes = Vec::from_iter(keys.iter().copied().map(hash)).join(",");
    format!("?labelSelector={}", encode(&format!("{HASH_LABEL} in ({hashes})")))
}

/// The body of the request for `swap`. Without the `uid`, an update would create a deleted Lease again.
pub fn request(key: &Key, swap: &Swap) -> Value {
    let tag = swap
        .expect
        .as_ref()
        .map(|version| version.tag.as_deref().unwrap_or_default());
    // `record` makes tags of the form "<resourceVersion> <uid>". A tag without a space gets values that match no Lease, so the swap fails as a conflict.
    let (version, uid) = tag.map(|tag| tag.split_once(' ').unwrap_or(("1", "none"))).unzip();
    let Some(body) = swap.body.as_deref() else {
        return json!({ "preconditions": { "resourceVersion": version, "uid": uid } });
    };
    json!({
        "apiVersion": "coordination.k8s.io/v1",
        "kind": "Lease",
        "metadata": {
            "name": name(key),
            "resourceVersion": version,
            "uid": uid,
            "labels": { "app.kubernetes.io/managed-by": "ipc-mutex", SPACE_LABEL: key.space.name(), HASH_LABEL: hash(key) },
            "annotations": { ID: &*key.id, BODY: body, FOLLOWS: version.unwrap_or("0") },
        },
        "spec": { "holderIdentity": swap.caption },
    })
}

/// Converts a Lease to a record. Without the annotation `BODY`, the body is empty. Without a time in `managedFields`, the record counts as written at `now`.
pub fn record(lease: &Value, now: u64) -> Result<Record> {
    let writes = lease["metadata"]["managedFields"].as_array().into_iter().flatten();
    let times = writes.filter_map(|write| humantime::parse_rfc3339(write["time"].as_str()?).ok());
    Ok(Record {
        version: Version {
            number: version(lease)?,
            tag: Some(format!("{} {}", metadata(lease, "resourceVersion"), metadata(lease, "uid")).into()),
        },
        written_at: times.max().map_or(now, milliseconds),
        body: lease["metadata"]["annotations"][BODY]
            .as_str()
            .unwrap_or_default()
            .into(),
    })
}

/// The `resourceVersion` of a Lease or a list, as a number below 2^53, which [`Version`] requires.
/// Some servers use a time in nanoseconds, which is larger: GKE has versions such as 1758568538175839001.
/// Such a version is cut to microseconds, which still tell the writes of one Lease apart.
pub fn version(object: &Value) -> Result<u64> {
    match metadata(object, "resourceVersion").parse::<u64>() {
        Ok(number) if number < VERSION_LIMIT => Ok(number),
        Ok(number) if number / 1000 < VERSION_LIMIT => Ok(number / 1000),
        _ => Err(unusable_versions()),
    }
}

pub fn unusable_versions() -> Error {
    Error::new(
        Kind::Server,
        "the resourceVersions of this Kubernetes cluster cannot serve as fencing tokens",
    )
}

pub fn id(lease: &Value) -> Option<&str> {
    lease["metadata"]["annotations"][ID].as_str()
}

/// A text field of the object's `metadata`, or "" if the field is missing.
pub fn metadata<'a>(object: &'a Value, field: &str) -> &'a str {
    object["metadata"][field].as_str().unwrap_or_default()
}

pub fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list["items"].as_array().into_iter().flatten()
}

pub fn next_page(list: &Value) -> Option<String> {
    Some(metadata(list, "continue").to_owned()).filter(|cursor| !cursor.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use ipc_mutex_core::fuzz::fuzz;

    #[test]
    fn whatever_stands_in_a_lease_its_version_fits_a_token_and_its_id_gives_a_valid_name() {
        fuzz(include_str!("../../testing/corpus/leases.txt"), 2000, |bytes| {
            let answer: Value = serde_json::from_slice(bytes).unwrap_or_default();
            assert_ne!(next_page(&answer).as_deref(), Some(""));
            for lease in items(&answer).chain([&answer]) {
                let Ok(record) = record(lease, 1) else { continue };
                assert!(record.version.number < VERSION_LIMIT);
                let name = name(&Space::Lock.key(id(lease).unwrap_or_default()));
                assert!(
                    name.len() <= 253
                        && name
                            .bytes()
                            .all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
                );
            }
        });
    }
}
