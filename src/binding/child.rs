//! The command of `ipc-mutex exec` on Unix: it gets a process group of its own, and the terminal where there is one.
//!
//! A thread waits for the processes and writes what happens into a pipe that JavaScript reads, two bytes at a time: what, and the exit
//! code or the number of a signal. The pipe ends when no process is left that comes from the command. One command per process.

mod change;
mod family;
#[cfg(target_os = "linux")]
mod guard;
#[cfg(not(target_os = "linux"))]
#[path = "child/guard_elsewhere.rs"]
mod guard;
mod job_control;
mod own;
mod process;
mod start;
mod terminal;

use super::environment;
use super::raw::{Function, Js, Value, entry};
use change::{Change, change_soon, changed, next_change};
use family::{Family, Orphans};
use guard::Guard;
use libc::{c_int, pid_t};
use own::{die, own_group};
use parking_lot::{Mutex, MutexGuard};
use std::fs::File;
use std::io::Write;
use std::sync::OnceLock;
use std::sync::atomic::Ordering::Relaxed;
use std::thread;
use std::time::Duration;
use terminal::Terminal;

pub const FUNCTIONS: &[Function] = &[
    ("commandStart", command_start),
    ("commandSignal", command_signal),
    ("commandStopped", command_stopped),
    ("commandContinue", command_continue),
    ("commandStuck", command_stuck),
    ("commandHandlesStop", command_handles_stop),
    ("commandLeave", command_leave),
    ("dieOfSignal", die_of_signal),
    ("exitNow", exit_now),
    ("isWritable", is_writable),
    ("startOver", start_over),
];

/// The first byte of what the pipe says.
const EXITED: u8 = 0;
const KILLED: u8 = 1;
const STOPPED: u8 = 2;
/// Killed by what the terminal sends to its foreground, while that was the command.
const INTERRUPTED: u8 = 3;
const CONTINUED: u8 = 4;

/// How often to look for the rest of the group where the system does not tell when it ends.
const PERIOD: Duration = Duration::from_millis(50);
/// How often in a row nobody must be found while processes end: a daemon has begun by then.
const LOOKS: u32 = 20;

struct Child {
    family: Family,
    guard: Guard,
    terminal: Option<Terminal>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The command itself has ended, though not all that it has started.
    ended: bool,
    /// Nobody is left: the group's number may be somebody else's.
    over: bool,
    /// How often in a row nobody was found.
    found_none: u32,
    /// The command has the terminal whenever it would be ours.
    foreground: bool,
    /// Who was stopped so as not to go on while this process stands still, and does not renew the lease.
    halted: Vec<pid_t>,
    /// The signal by which the terminal has stopped an orphan, until that is handled.
    orphan_stop: Option<c_int>,
}

static CHILD: OnceLock<Child> = OnceLock::new();

entry! {
    /// `commandStart(words, token, handOver, ignored, descriptors, grace)`: starts a command, its words separated by NUL. `handOver`: it gets
    /// the terminal at once if that is ours, else when it asks for it. `ignored` is a set of signals as bits. `descriptors` are an
    /// Int32Array. `grace` is how long it may take to end when this process is killed, in milliseconds. Returns the descriptor of the pipe, or a
    /// negative error number.
    command_start(6) |js, args| {
        // SAFETY: JavaScript passes an Int32Array, and nobody else uses it meanwhile.
        let descriptors = unsafe { js.slice::<i32>(args[4]) }.to_vec();
        let words = js.string(args[0]).unwrap_or_default();
        let token = js.string(args[1]).unwrap_or_default();
        let grace = Duration::from_millis(js.u53(args[5]));
        match start::start(&words, &token, js.bool(args[2]), js.u32(args[3]), descriptors, grace) {
            Ok(pipe) => {
                environment::HAS_COMMAND.store(true, Relaxed);
                js.int(pipe)
            }
            Err(error) => js.int(-error.raw_os_error().unwrap_or(libc::EINVAL)),
        }
    }
}

entry! {
    /// `startOver(start, words, descriptors)`: replaces this process. `start` is Node.js, its options and the script, `words` the script's arguments,
    /// each separated by NUL; `descriptors` as above. Returns if that is not possible.
    start_over(3) |js, args| {
        let [start, words] = [args[0], args[1]].map(|text| js.string(text).unwrap_or_default());
        // SAFETY: JavaScript passes an Int32Array, and nobody else uses it meanwhile.
        start::start_over(&start, &words, unsafe { js.slice::<i32>(args[2]) });
        js.undefined()
    }
}

entry! {
    /// `commandSignal(number, everybody)`: sends a signal to the command's group and, if everybody is meant or the command itself has ended,
    /// to all that has left the group. Returns whether it has ended.
    command_signal(2) |js, args| {
        js.flag(CHILD.get().is_none_or(|child| child.send(signal_of(js, args[0]), js.bool(args[1]))))
    }
}

entry! {
    /// `commandStopped(number, forwarded)`: the command was stopped by that signal, which had been forwarded or not. Where that was meant
    /// for the whole job, this process stops as well, and the call returns when it is continued. Returns whether the command is to be continued.
    command_stopped(2) |js, args| {
        js.flag(CHILD.get().is_some_and(|child| child.stopped(signal_of(js, args[0]), js.bool(args[1]))))
    }
}

entry! {
    /// `commandContinue()`: lets a stopped command go on, with the terminal if it is to have it.
    command_continue(0) |js, _args| done(js, Child::proceed)
}

entry! {
    /// `commandStuck(forwarded)`: the signal by which the terminal, or a SIGTSTP that was forwarded, has stopped what the command has started, but not
    /// the command; otherwise 0.
    command_stuck(1) |js, args| {
        js.int(CHILD.get().and_then(|child| child.unreported_stop(js.bool(args[0]))).unwrap_or(0))
    }
}

entry! {
    /// `commandHandlesStop()`: 1 if a process of the command's group still runs and has a handler for SIGTSTP, otherwise 0.
    command_handles_stop(0) |js, _args| {
        js.int(CHILD.get().is_some_and(|child| child.family.handles_stop()).into())
    }
}

entry! {
    /// `commandLeave()`: what is left of the command does not end with this process any more.
    command_leave(0) |js, _args| {
        environment::HAS_COMMAND.store(false, Relaxed);
        done(js, |child| {
            child.take_terminal();
            child.guard.dismiss();
        })
    }
}

entry! {
    /// `dieOfSignal(number, wholeGroup)`: ends this process, or all of its group, as if it had never listened to that signal. Returns if
    /// that is not possible.
    die_of_signal(2) |js, args| {
        environment::shut_down();
        own::block_streams();
        die(signal_of(js, args[0]), js.bool(args[1]));
        js.undefined()
    }
}

entry! {
    /// `exitNow(code)`: ends this process without what Node.js does at its end: it would set the terminal back to what it was at the beginning, under
    /// the hands of whoever has it now.
    exit_now(1) |js, args| {
        environment::shut_down();
        own::block_streams();
        // SAFETY: nothing comes after this.
        unsafe { libc::_exit(c_int::try_from(js.u32(args[0])).unwrap_or(0)) }
    }
}

entry! {
    /// `isWritable(descriptor)`: whether a write of a few lines would return at once. What is no descriptor is said to be writable, too.
    is_writable(1) |js, args| {
        let mut request = libc::pollfd {
            fd: c_int::try_from(js.u32(args[0])).unwrap_or(-1),
            events: libc::POLLOUT,
            revents: 0,
        };
        // SAFETY: a pointer to a local, and the number of its elements.
        js.flag(unsafe { libc::poll(&mut request, 1, 0) } != 0)
    }
}

fn done(js: Js, work: impl FnOnce(&Child)) -> Value {
    if let Some(child) = CHILD.get() {
        work(child);
    }
    js.undefined()
}

/// 0, which does nothing, for what is no signal.
fn signal_of(js: Js, value: Value) -> c_int {
    c_int::try_from(js.u32(value)).unwrap_or(0)
}

impl Child {
    /// Waits for one process after the other until nobody is left.
    fn watch(&self, mut pipe: File) {
        let mut has_ended = false;
        loop {
            // Not all that matters afterwards is heard here: a daemon leaves the group, or Node.js waits for a child of its own.
            let found = match has_ended {
                true => change_soon(),
                false => next_change(0),
            };
            let mut state = self.state.lock();
            let said = match found {
                // Only now it is gone, under the lock: no signal goes to a number that is somebody else's.
                Change::Of(pid) => self.take(pid, &mut state),
                _ if state.ended => None,
                // Somebody else has waited for it.
                _ => return,
            };
            has_ended = state.ended;
            // A thousand may have ended at once, and to look who is left takes a while.
            if state.ended && !next_change(libc::WNOHANG).is_there() {
                state.over = self.is_over(&mut state, found == Change::NoChildren);
            }
            let over = state.over;
            drop(state);
            if let Some(said) = said {
                // JavaScript may have stopped to listen.
                let _ = pipe.write_all(&said);
            }
            if over {
                return;
            }
            if found == Change::NoChildren {
                thread::sleep(PERIOD);
            }
        }
    }

    /// Whether nobody is left that comes from the command, which has ended.
    fn is_over(&self, state: &mut MutexGuard<State>, has_no_children: bool) -> bool {
        let lent = self.terminal.as_ref().filter(|_| self.has_terminal());
        if self.family.has_lost_group() {
            self.guard.forget_group();
            if let Some(terminal) = lent {
                terminal.give_to(own_group());
            }
        }
        // Processes of other users may be hidden. Where all children come from the command, the end of the last one is the proof.
        let is_alone = matches!(self.family.orphans, Orphans::Children);
        if is_alone && has_no_children {
            return true;
        }
        let is_left = loop {
            match self.family.is_left() {
                Ok(is_left) => break is_left,
                Err(_) if is_alone => break false,
                Err(_) => MutexGuard::unlocked(state, || thread::sleep(PERIOD)),
            }
        };
        state.found_none = if is_left { 0 } else { state.found_none + 1 };
        // One that has ended while we looked may have started another one. But a neighbour's may end all the time.
        let is_left = is_left || (state.found_none < LOOKS && next_change(libc::WNOHANG).is_there());
        if !is_left {
            self.guard.dismiss();
        }
        !is_left && !is_alone
    }

    /// What there is to say about a process that has changed.
    fn take(&self, pid: pid_t, state: &mut State) -> Option<[u8; 2]> {
        let mut status = 0;
        // SAFETY: a number and a pointer to a local.
        let taken = unsafe { libc::waitpid(pid, &mut status, libc::WNOHANG | libc::WUNTRACED | libc::WCONTINUED) };
        if taken != pid || pid != self.family.group() {
            if libc::WIFSTOPPED(status) {
                self.orphan_stopped(pid, libc::WSTOPSIG(status), state);
            }
            return None;
        }
        let (what, number) = if libc::WIFSTOPPED(status) {
            (STOPPED, libc::WSTOPSIG(status))
        } else if libc::WIFCONTINUED(status) {
            (CONTINUED, libc::SIGCONT)
        } else if libc::WIFSIGNALED(status) {
            let signal = libc::WTERMSIG(status);
            let keyboard = matches!(signal, libc::SIGINT | libc::SIGQUIT) && self.has_terminal();
            (if keyboard { INTERRUPTED } else { KILLED }, signal)
        } else {
            (EXITED, libc::WEXITSTATUS(status))
        };
        if !matches!(what, STOPPED | CONTINUED) {
            state.ended = true;
            // What is left of the group is in the background until it asks for the terminal, and Ctrl-C is ours to forward.
            state.foreground = false;
            self.take_terminal();
            if what == INTERRUPTED {
                // What stands still has not heard of it yet.
                self.family.send(libc::SIGCONT, false);
            }
        }
        Some([what, u8::try_from(number).unwrap_or(u8::MAX)])
    }

    /// Returns whether the command has ended.
    fn send(&self, signal: c_int, everybody: bool) -> bool {
        let state = self.state.lock();
        // It may have ended a moment ago, which `watch` has yet to notice: what it has left behind would miss the signal.
        let command = self.family.group().cast_unsigned();
        let ended = state.ended || changed(libc::P_PID, command, libc::WEXITED | libc::WNOHANG).is_there();
        if !state.over {
            self.family.send(signal, everybody || ended);
        }
        ended
    }
}
