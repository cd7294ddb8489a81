//! Starts the first of tokio's blocking threads. A new connection needs one for names and certificates, also when the system has none to give any more.

use std::cell::Cell;
use std::io;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Once;
use tokio::runtime::Runtime;

thread_local!(static IS_STARTING: Cell<bool> = const { Cell::new(false) });

/// tokio reports a refused thread only by a panic. That becomes the error here, and is not printed.
pub fn start(tokio: &Runtime) -> io::Result<()> {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let print = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            if !IS_STARTING.get() {
                print(panic);
            }
        }));
    });
    IS_STARTING.set(true);
    let started = panic::catch_unwind(AssertUnwindSafe(|| drop(tokio.spawn_blocking(|| ()))));
    IS_STARTING.set(false);
    started.map_err(|panic| match panic.downcast::<String>() {
        Ok(reason) => io::Error::other(*reason),
        Err(_) => io::ErrorKind::WouldBlock.into(),
    })
}
