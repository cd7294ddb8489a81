//! Starts the first of tokio's blocking threads in advance. A new connection needs such a thread to resolve host names and to read certificates.
//! By then, the operating system may refuse to start any more threads.

use std::cell::Cell;
use std::io;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Once;
use tokio::runtime::Runtime;

thread_local!(static IS_STARTING: Cell<bool> = const { Cell::new(false) });

/// Starts the thread. If the operating system refuses, tokio only panics. This returns that panic as an error, and keeps it from being printed.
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
