//! When two states are the same.

use super::World;
use std::hash::{DefaultHasher, Hash, Hasher};

impl World {
    /// The same for states that differ only in when they are.
    pub fn fingerprint(&self) -> u64 {
        let mut print = Fingerprint {
            ms: self.server.ms(),
            now: self.now.0,
            stamps: Vec::new(),
            hasher: DefaultHasher::new(),
        };
        self.hash(&mut print);
        let mut order = print.stamps.clone();
        order.sort_unstable();
        order.dedup();
        for stamp in print.stamps {
            print.hasher.write_usize(order.partition_point(|other| *other < stamp));
        }
        print.hasher.finish()
    }
}

/// Tells kinds of numbers by their size: moments count from now, and of the server's microseconds, which are tokens and names of questions, only the order
/// counts.
struct Fingerprint {
    ms: u64,
    now: u64,
    stamps: Vec<u64>,
    hasher: DefaultHasher,
}

impl Hasher for Fingerprint {
    fn write(&mut self, bytes: &[u8]) {
        for word in bytes.split(|byte| *byte == b' ') {
            // No script acts on the time that a query shows.
            let since = word.windows(8).position(|field| field == b"\"since\":");
            let word = &word[..since.unwrap_or(word.len())];
            match std::str::from_utf8(word).map(str::parse) {
                Ok(Ok(number)) if word.len() >= 13 => self.write_u64(number),
                _ => self.hasher.write(word),
            }
        }
    }

    fn write_u8(&mut self, number: u8) {
        self.hasher.write_u8(number);
    }

    fn write_isize(&mut self, number: isize) {
        self.hasher.write_isize(number);
    }

    fn write_usize(&mut self, number: usize) {
        self.hasher.write_usize(number);
    }

    fn write_u64(&mut self, number: u64) {
        match number {
            1_000_000_000_000..10_000_000_000_000 => self.hasher.write_u64(number.wrapping_sub(self.ms)),
            1_000_000_000_000_000..10_000_000_000_000_000 => self.stamps.push(number),
            1_000_000_000_000_000_000.. => self.hasher.write_u64(number.wrapping_sub(self.now)),
            _ => self.hasher.write_u64(number),
        }
    }

    fn finish(&self) -> u64 {
        self.hasher.finish()
    }
}
