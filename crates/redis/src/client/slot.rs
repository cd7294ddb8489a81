//! The hash slots of a Redis Cluster.

use std::sync::LazyLock;

pub const SLOTS: usize = 16_384;

/// The slot of `key`. Only the text between the first braces (the hash tag) is hashed, or the whole key if that text is missing or empty.
pub fn slot_of(key: &str) -> usize {
    let tag = key.split_once('{').and_then(|(_, rest)| rest.split_once('}'));
    let hashed = tag.map(|(tag, _)| tag).filter(|tag| !tag.is_empty()).unwrap_or(key);
    usize::from(crc16(hashed.as_bytes())) % SLOTS
}

/// The smallest number that, as a hash tag, leads to `slot`.
pub fn tag_of(slot: usize) -> u32 {
    /// The numbers below this reach every slot.
    const ENOUGH: u32 = 110_000;
    static TAGS: LazyLock<Vec<u32>> = LazyLock::new(|| {
        let mut tags = vec![0; SLOTS];
        for tag in (0..ENOUGH).rev() {
            tags[usize::from(crc16(tag.to_string().as_bytes())) % SLOTS] = tag;
        }
        tags
    });
    TAGS[slot]
}

/// CRC-16/XMODEM, a byte at a time: the shifts are the terms of x^16 + x^12 + x^5 + 1.
fn crc16(bytes: &[u8]) -> u16 {
    bytes.iter().fold(0, |crc, &byte| {
        let top = (crc >> 8) ^ u16::from(byte);
        let top = top ^ (top >> 4);
        (crc << 8) ^ (top << 12) ^ (top << 5) ^ top
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_braces_are_a_tag_and_only_if_they_are_not_empty() {
        assert_eq!(slot_of("123456789"), 0x31C3);
        assert_eq!(slot_of("a{123456789}{b}"), 0x31C3);
        assert_ne!(slot_of("{}{123456789}"), 0x31C3);
        assert_eq!(slot_of("a{{b}}"), slot_of("{b"));
    }

    #[test]
    fn every_slot_has_a_tag() {
        for slot in 0..SLOTS {
            assert_eq!(slot_of(&format!("{{{}}}key", tag_of(slot))), slot);
        }
    }
}
