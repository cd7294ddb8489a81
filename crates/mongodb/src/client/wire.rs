//! `OP_MSG` with one document, the only message that this client sends and accepts.

use bson::{RawDocument, RawDocumentBuf};
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt};

const OP_MSG: u32 = 2013;
/// Five words (length, id, the id that is answered, operation, flags), and the kind of the section.
const HEADER: usize = 21;
const CHECKSUM_PRESENT: u32 = 1;
/// A reader must refuse a message with one of these flags if it does not know the flag.
const REQUIRED_FLAGS: u32 = 0xffff;
/// A server fills a reply with at most 16 MiB of documents.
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
    // A damaged field would hide the fields behind it, such as an error.
    Ok(reply.filter(|reply| reply.iter().all(|field| field.is_ok())))
}
