//! Locks that are taken by their name, while no mutex object is open for it.
//!
//! All names are spread over *buckets*. The word of a bucket is like that of a lock, but decides about many names:
//!
//! | word | meaning |
//! |---|---|
//! | 0 | all names of this bucket are free, and the table has none of them |
//! | the number of a [`Place`] | the name that stands there is held exclusively, all others are free, and the table has none of them |
//! | `INFLATED` | look into the table |
//!
//! A thread writes the name into a place of its own, then changes the word from 0 to the number of the place, and back when it releases. Under the
//! table's mutex, a word becomes `INFLATED` before the table gets its first lock of the bucket. Whoever is held moves into the table then,
//! and its thread, which finds the word changed, gets a ticket for it there ([`super::LocalTable::convert_name`]). When the table has lost its last lock of the
//! bucket, the word is 0 again. So two names of one bucket never wait for each other: the second one asks the table.
//!
//! The place is read after the word was taken away from it: from then on its thread waits for the table before it writes there again.

use super::sync::{AtomicU32, Ordering};
use super::words::{Chunk, Handle};
use ipc_mutex_core::ids::{LockKey, Ticket};

/// How many buckets there are, a power of two.
#[cfg(not(loom))]
const BUCKETS: usize = 16_384;
#[cfg(loom)]
const BUCKETS: usize = 1;

/// How many places a block has, and how many words a place: the length of the name, then its bytes. The block ends with a time for each place.
#[cfg(not(loom))]
pub const PLACES: usize = 64;
#[cfg(not(loom))]
pub const PLACE: usize = 32;
#[cfg(loom)]
pub const PLACES: usize = 1;
#[cfg(loom)]
pub const PLACE: usize = 2;

/// The words of a time: when the hold began, as an `f64` of milliseconds since 1970, or 0. Only snapshots show it.
const TIME: usize = 2;

/// Where a thread writes which name it takes. Counted from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Place(pub u32);

impl Place {
    fn position(self) -> usize {
        (self.0 as usize).wrapping_sub(1)
    }
}

/// The places of one open handle.
#[derive(Debug)]
struct Block {
    handle: Handle,
    words: Chunk,
    /// The holds that have moved into the table, by place. The table knows whether they have ended since.
    moved: Vec<Option<Ticket>>,
}

#[derive(Debug)]
pub(super) struct Names {
    buckets: Chunk,
    /// How many locks of each bucket the table has.
    locks: Vec<u32>,
    /// By the position of each lock of the table, its bucket.
    bucket_of: Vec<Option<usize>>,
    blocks: Vec<Option<Block>>,
}

fn zeros(length: usize) -> Chunk {
    (0..length).map(|_| AtomicU32::new(0)).collect()
}

/// The bucket of a name; `lib/models/process/direct.js` computes the same.
pub fn bucket_of(name: &[u8]) -> usize {
    let hash = name.iter().fold(0x811C_9DC5, |hash: u32, byte| {
        (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193)
    });
    (hash ^ hash >> 15) as usize % BUCKETS
}

impl Names {
    pub(super) fn new() -> Self {
        Self {
            buckets: zeros(BUCKETS),
            locks: vec![0; BUCKETS],
            bucket_of: Vec::new(),
            blocks: Vec::new(),
        }
    }

    pub(super) fn buckets(&self) -> &Chunk {
        &self.buckets
    }

    /// The word that decides about a name.
    pub(super) fn word_of(&self, name: &str) -> &AtomicU32 {
        &self.buckets[bucket_of(name.as_bytes())]
    }

    /// The table has this lock now. To be called again as one likes.
    pub(super) fn enter(&mut self, lock: LockKey, id: &str) {
        let position = lock.position();
        if self.bucket_of.len() <= position {
            self.bucket_of.resize(position + 1, None);
        }
        if self.bucket_of[position].is_none() {
            let bucket = bucket_of(id.as_bytes());
            self.bucket_of[position] = Some(bucket);
            self.locks[bucket] += 1;
        }
    }

    /// The table has this lock no more: the word of its bucket, if that was the last one there.
    pub(super) fn leave(&mut self, lock: LockKey) -> Option<&AtomicU32> {
        let bucket = self.bucket_of.get_mut(lock.position())?.take()?;
        self.locks[bucket] -= 1;
        (self.locks[bucket] == 0).then(|| &self.buckets[bucket])
    }

    /// New places, all empty, and the number of the first one.
    pub(super) fn add(&mut self, handle: Handle) -> (Place, Chunk) {
        let free = self.blocks.iter().position(Option::is_none).unwrap_or_else(|| {
            self.blocks.push(None);
            self.blocks.len() - 1
        });
        let words = zeros(PLACES * (PLACE + TIME));
        self.blocks[free] = Some(Block {
            handle,
            words: words.clone(),
            moved: vec![None; PLACES],
        });
        // Below 2^31 as long as a block needs a byte of memory.
        (Place((free * PLACES + 1) as u32), words)
    }

    /// Takes the places of a handle away, and gives what is moved or still held there: the words of the buckets, each with its place.
    pub(super) fn remove(&mut self, handle: Handle) -> Vec<(Place, Option<Ticket>, String)> {
        let mut left = Vec::new();
        for index in 0..self.blocks.len() {
            if self.blocks[index].as_ref().is_none_or(|block| block.handle != handle) {
                continue;
            }
            for at in 0..PLACES {
                let place = Place((index * PLACES + at + 1) as u32);
                if let Some((_, name)) = self.read(place) {
                    left.push((place, self.take_moved(place), name));
                }
            }
            self.blocks[index] = None;
        }
        left
    }

    fn block(&self, place: Place) -> Option<&Block> {
        self.blocks.get(place.position() / PLACES)?.as_ref()
    }

    /// Whose place that is, and the name that was written there last.
    pub(super) fn read(&self, place: Place) -> Option<(Handle, String)> {
        let block = self.block(place)?;
        let at = place.position() % PLACES * PLACE;
        let words = &block.words[at..at + PLACE];
        let length = words[0].load(Ordering::Relaxed) as usize;
        let bytes = words[1..]
            .iter()
            .flat_map(|word| word.load(Ordering::Relaxed).to_ne_bytes());
        let name: Vec<u8> = bytes.take(length).collect();
        (length > 0).then(|| (block.handle, String::from_utf8_lossy(&name).into_owned()))
    }

    /// When the hold at a place began, if its thread has written that.
    pub(super) fn since(&self, place: Place) -> Option<u64> {
        let at = PLACES * PLACE + place.position() % PLACES * TIME;
        let words = self.block(place)?.words[at..].first_chunk::<TIME>()?;
        let bytes = words.each_ref().map(|word| word.load(Ordering::Relaxed).to_ne_bytes());
        let since = f64::from_ne_bytes(*bytes.as_flattened().as_array()?) as u64;
        (since != 0).then_some(since)
    }

    /// The hold that was taken at a place is in the table now.
    pub(super) fn set_moved(&mut self, place: Place, ticket: Ticket) {
        if let Some(Some(block)) = self.blocks.get_mut(place.position() / PLACES) {
            block.moved[place.position() % PLACES] = Some(ticket);
        }
    }

    /// Forgets that hold: its place may be used again.
    pub(super) fn take_moved(&mut self, place: Place) -> Option<Ticket> {
        let block = self.blocks.get_mut(place.position() / PLACES)?.as_mut()?;
        block.moved[place.position() % PLACES].take()
    }
}
