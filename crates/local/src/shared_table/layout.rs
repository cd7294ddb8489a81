//! Where everything is in the file, in words of 32 bits. Whoever changes anything here gives the layout another number, unless earlier releases can ignore the change.
//!
//! An open mutex takes 32 bytes, and its id 64. An id of more than 20 bytes takes 64 more for each further 60 bytes. There is room for 65,536 such
//! pieces, which is enough for 1,000 ids of 4,000 bytes.

/// The number of this layout.
pub const LAYOUT: u32 = 3;
/// How a table begins.
pub const MAGIC: u32 = 0x784d_4c31;

pub const HEADER_MAGIC: usize = 0;
pub const HEADER_LAYOUT: usize = 1;
/// Two words, as all that is called a token.
pub const LAST_TOKEN: usize = 6;
pub const UNDO_COUNT: usize = 8;
/// First free record, and how many records have been used at all.
pub const REQUEST_FREE: usize = 9;
pub const REQUEST_HIGH: usize = 10;
pub const PLACE_FREE: usize = 11;
pub const PLACE_HIGH: usize = 12;
pub const LAST_EPOCH: usize = 13;
pub const TEXT_FREE: usize = 14;
pub const TEXT_HIGH: usize = 15;
pub const HANDLE_FREE: usize = 16;
pub const HANDLE_HIGH: usize = 17;
pub const SLOT_HIGH: usize = 18;
/// The epoch of the process that is changing the table. In a cache line of its own.
pub const MUTEX: usize = 32;

pub const UNDO: usize = 1024;
pub const UNDO_CAPACITY: usize = 4096;

/// One per JavaScript thread: numbers from 1 to `SLOT_COUNT`.
pub const SLOTS: usize = 16 * 1024;
pub const SLOT_COUNT: u32 = 1024;
pub const SLOT_WORDS: usize = 32;
/// The epoch of the thread's process; 0 in a free slot.
pub const SLOT_EPOCH: usize = 0;
/// The same as long as the thread may believe in what it takes by a word.
pub const SLOT_SIGN: usize = 1;
pub const SLOT_PID: usize = 2;
pub const SLOT_THREAD: usize = 3;
/// The number of the process's pid namespace.
pub const SLOT_SPACE: usize = 4;
/// First and last request, also in the following two.
pub const SLOT_REQUESTS: usize = 6;
/// Those that were granted, or whose hold was stolen, and whose thread has not heard of it.
pub const SLOT_NEWS: usize = 8;
pub const SLOT_HANDLES: usize = 10;
pub const SLOT_HOST: usize = 12;
pub const HOST_BYTES: usize = 64;
/// The slot's epoch again. Only 4.0.0 reads it, and passes over a stopped process only if it finds the epoch here.
pub const SLOT_REJOINS: usize = 29;
/// When the keeper of the thread's process last found unheard news, in milliseconds since 1970. Two words.
pub const SLOT_RAN_AT: usize = 30;

/// The places of all ids with the same hash, in a chain.
pub const BUCKETS: usize = SLOTS + SLOT_COUNT as usize * SLOT_WORDS;
pub const BUCKET_COUNT: usize = 16 * 1024;

/// What is there from the beginning; the records grow behind it.
pub const FIXED_WORDS: usize = 64 * 1024;

/// One per id that a mutex is open for.
pub const PLACES: usize = FIXED_WORDS;
pub const PLACE_COUNT: u32 = 64 * 1024;
pub const PLACE_WORDS: usize = 16;
/// What JavaScript changes itself, see [`super::words`]. `lib/models/machine/word.js` knows that the time is behind it.
pub const PLACE_WORD: usize = 0;
pub const PLACE_SINCE: usize = 1;
/// The next one in the bucket, or in the list of free ones.
pub const PLACE_NEXT: usize = 2;
/// How many handles it has.
pub const PLACE_PINS: usize = 3;
pub const PLACE_HOLDERS: usize = 4;
pub const PLACE_WAITERS: usize = 6;
pub const PLACE_HASH: usize = 8;
/// The text of its id: length, the record of what does not fit in here, and what does.
pub const PLACE_ID_BYTES: usize = 9;
pub const PLACE_ID_REST: usize = 10;
pub const PLACE_ID: usize = 11;
pub const PLACE_TEXT_BYTES: usize = 20;
/// No id is longer.
pub const ID_BYTES: usize = 4096;

/// One per hold and wait.
pub const REQUESTS: usize = PLACES + PLACE_COUNT as usize * PLACE_WORDS;
pub const REQUEST_COUNT: u32 = 64 * 1024;
pub const REQUEST_WORDS: usize = 16;
pub const REQUEST_GENERATION: usize = 0;
/// 0 in a free record.
pub const REQUEST_SLOT: usize = 1;
pub const REQUEST_HANDLE: usize = 2;
pub const REQUEST_MODE: usize = 3;
pub const REQUEST_STATE: usize = 4;
pub const REQUEST_PLACE: usize = 5;
pub const REQUEST_TOKEN: usize = 6;
/// Previous and next in the place's list of holders or waiters.
pub const REQUEST_IN_PLACE: usize = 8;
/// Previous and next in the slot's list; the second one also in the list of free ones.
pub const REQUEST_IN_SLOT: usize = 10;
pub const REQUEST_SINCE: usize = 12;
pub const REQUEST_IN_NEWS: usize = 14;

pub const WAITING: u32 = 0;
pub const HELD: u32 = 1;
/// Held, and in the slot's list of news.
pub const GRANTED: u32 = 2;
/// No hold any more, which its thread has not heard of: only in the slot's lists. With the token 0, a request that was passed over.
pub const STOLEN: u32 = 3;

pub const SHARED: u32 = 1;
pub const EXCLUSIVE: u32 = 2;
/// A request for permits is stored as `EXCLUSIVE`: a release without semaphores then grants it only when nobody holds, which every limit allows.
/// The first word of its `REQUEST_SINCE` has seconds, and the second this number plus `Permits::to_bits`. No clock reaches that, and it is still a valid date.
pub const PERMITS: u32 = 1 << 19;

/// One per open mutex.
pub const HANDLES: usize = REQUESTS + REQUEST_COUNT as usize * REQUEST_WORDS;
/// In a lock's word, a handle is its record's number and, above these bits, a generation.
pub const HANDLE_BITS: u32 = 17;
pub const HANDLE_COUNT: u32 = (1 << HANDLE_BITS) - 1;
pub const HANDLE_WORDS: usize = 8;
pub const HANDLE_GENERATION: usize = 0;
/// 0 in a free record.
pub const HANDLE_SLOT: usize = 1;
pub const HANDLE_PLACE: usize = 2;
/// The request that became of what it held by the word.
pub const HANDLE_MOVED: usize = 3;
/// The record with the text of its label.
pub const HANDLE_LABEL: usize = 4;
/// Previous and next in the slot's list; the second one also in the list of free ones.
pub const HANDLE_IN_SLOT: usize = 5;

/// Labels, and what does not fit into the places of ids, in pieces.
pub const TEXTS: usize = HANDLES + (1 << HANDLE_BITS) * HANDLE_WORDS;
pub const TEXT_COUNT: u32 = 64 * 1024;
pub const TEXT_WORDS: usize = 16;
/// The next piece, or the next free one. Of a label: its length.
pub const TEXT_NEXT: usize = 0;
pub const TEXT_BYTES: usize = (TEXT_WORDS - 1) * 4;

pub const WORDS: usize = TEXTS + TEXT_COUNT as usize * TEXT_WORDS;
pub const BYTES: usize = WORDS * 4;

/// Disk space is asked for in pieces of this size.
pub const PIECE_BYTES: usize = 16 * 1024;

/// Bytes of the file that are never there, for locks: those of the processes' lives, and that of whoever comes in.
pub const LIVES: u64 = 1 << 32;
pub const ENTRY: u64 = 1 << 60;
