//! Calls a function of a JavaScript thread when there is news from the machine's lock table. Where its event loop cannot wait for that, a thread does: in
//! runtimes other than Node.js, and on systems other than Linux.

#[cfg(target_os = "linux")]
mod polled;

use super::raw::{Js, Value};
use ipc_mutex_local::shared_table::{Listener, Session};
use napi::sys;
use std::any::Any;
use std::io;
use std::ptr;
use std::sync::Arc;
use std::thread::{self, JoinHandle};

/// Ends the calls when it is dropped, which must happen on the thread that made it.
pub struct Wakeup {
    _way: Box<dyn Any>,
}

// SAFETY: made, used and dropped by one thread, though others see the list in which it is.
unsafe impl Send for Wakeup {}
// SAFETY: as above; it has no methods that others could call.
unsafe impl Sync for Wakeup {}

impl Wakeup {
    /// Does not keep the process alive. Fails if the system refuses what that takes.
    pub fn new(js: Js, session: &Session, listener: Value, is_node: bool) -> io::Result<Self> {
        // Other runtimes may have the functions of libuv, but these end the process.
        if is_node {
            #[cfg(target_os = "linux")]
            if let Some(polled) = polled::Polled::new(js, session, listener) {
                return Ok(Self { _way: Box::new(polled) });
            }
        }
        let watched = Watched::new(js, session.listener()?, listener)?;
        Ok(Self {
            _way: Box::new(watched),
        })
    }
}

struct Watched(Arc<Listener>, Option<JoinHandle<()>>, sys::napi_threadsafe_function);

impl Watched {
    fn new(js: Js, watcher: Listener, listener: Value) -> io::Result<Self> {
        let (watcher, mut function) = (Arc::new(watcher), ptr::null_mut());
        let none = ptr::null_mut();
        // SAFETY: handles of the running call, and a pointer to a local.
        unsafe {
            let name = js.text("ipc-mutex");
            let made = sys::napi_create_threadsafe_function(
                js.env,
                listener,
                none,
                name,
                0,
                2,
                none.cast(),
                None,
                none.cast(),
                None,
                &mut function,
            );
            if made != sys::Status::napi_ok {
                return Err(io::Error::other(format!("Node-API has the status {made}")));
            }
            sys::napi_unref_threadsafe_function(js.env, function);
        }
        let (waiting, address) = (Arc::clone(&watcher), function as usize);
        let watch = move || {
            let function = address as sys::napi_threadsafe_function;
            // SAFETY: this thread has one of the two uses of the function, and gives it back at its end.
            unsafe {
                while waiting.wait() {
                    let call = sys::ThreadsafeFunctionCallMode::nonblocking;
                    sys::napi_call_threadsafe_function(function, ptr::null_mut(), call);
                }
                sys::napi_release_threadsafe_function(function, sys::ThreadsafeFunctionReleaseMode::release);
            }
        };
        let thread = thread::Builder::new().name("ipc-mutex news".into()).spawn(watch)?;
        Ok(Self(watcher, Some(thread), function))
    }
}

impl Drop for Watched {
    fn drop(&mut self) {
        let Self(watcher, thread, function) = self;
        watcher.end();
        // Its use of the function must end before the environment does.
        let _ = thread.take().map(JoinHandle::join);
        // SAFETY: on the thread of the event loop, while its environment is there; released once.
        unsafe { sys::napi_release_threadsafe_function(*function, sys::ThreadsafeFunctionReleaseMode::release) };
    }
}
