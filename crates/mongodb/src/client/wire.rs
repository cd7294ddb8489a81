//! MongoDB's wire protocol. This client sends and accepts only one kind of message: `OP_MSG` with a single document.

use bson::{RawDocument, RawDocumentBuf};
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt};

const OP_MSG: u32 = 2013;
/// The bytes before the document: five 32-bit integers (length, request id, id of the answered request, opcode, flags),
/// and one byte for the kind of section.
const HEADER: usize = 21;
const CHECKSUM_PRESENT: u32 = 1;
/// The low 16 flag bits. The protocol requires a reader to refuse a message that sets one of them that the reader does not know.
const REQUIRED_FLAGS: u32 = 0xffff;
/// The longest reply that is accepted, in bytes. A server puts at most 16 MiB of documents into a reply, and the rest is room for other fields.
pub const LONGEST_REPLY: usize = 17 << 20;

pub fn encode(id: u32, command: &RawDocument) -> Vec<u8> {
    let length = (HEADER + command.as_bytes().len()) as u32;
    let words = [length, id, 0, OP_MSG, 0].map(u32::to_le_bytes);
    [words.as_flattened(), &[0], command.as_bytes()].concat()
}

/// Reads the reply to the message `id`. `None` if the stream has anything else.
///
/// The document stays raw: the conversion to a tree is recursive, so a deeply nested reply would overflow the stack.
pub async fn read(stream: &mut (impl AsyncRead + Unpin), id: u32) -> io::Result<Option<RawDocumentBuf>> {
    let length = stream.read_u32_le().await? as usize;
    if !(HEADER + 5..=LONGEST_REPLY).contains(&length) {
        return Ok(None);
    }
    let mut words = [0; 4];
    for word in &mut words {
        *word = stream.read_u32_le().await?;
    }
    let [_, answered, operation, flags] = words;
    if answered != id
        || operation != OP_MSG
        || flags & REQUIRED_FLAGS > CHECKSUM_PRESENT
        || stream.read_u8().await? != 0
    {
        return Ok(None);
    }
    let mut body = vec![0; length - HEADER];
    stream.read_exact(&mut body).await?;
    if flags & CHECKSUM_PRESENT != 0 {
        body.truncate(body.len() - 4);
    }
    let reply = RawDocumentBuf::from_bytes(body).ok();
    // Check each top-level field now. A lookup stops at a malformed field, so later fields, such as an error report, would seem to be missing.
    Ok(reply.filter(|reply| reply.iter().all(|field| field.is_ok())))
}
