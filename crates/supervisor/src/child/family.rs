//! All processes that come from a command: its group, and those that have left it for a group or session of their own, as `timeout` or
//! a shell with job control does. The latter are known by their parent. Orphans become children of this process, which may have others:
//! those of a container whose first process it is, or of the program that became this one. Then orphans are known by their
//! environment, see [`Orphans`].
//!
//! As process 1 of a container, this process does not follow daemons that clear their environment. Beside other children, as after `> >(tee log)`, a
//! helper's daemon counts as part of the command if its environment differs much from ours. An orphan of the command is missed if it has a group of
//! its own, has lost `IPC_MUTEX_EXEC`, and has kept most other variables.

use super::process::Process;
use libc::{c_int, pid_t};
use std::collections::HashSet;
use std::io;
use std::sync::atomic::{AtomicI32, Ordering::Relaxed};

/// The number of no group.
pub const NOBODY: pid_t = pid_t::MAX;

/// The variable that marks them: a list, as a command may run another `exec`.
pub const MARK: &str = "IPC_MUTEX_EXEC";

/// What a terminal sends to a whole group when one of its processes uses it from the background.
#[cfg(target_os = "linux")]
const FROM_BACKGROUND: [c_int; 2] = [libc::SIGTTIN, libc::SIGTTOU];

/// Who is an orphan of the command.
#[cfg_attr(not(target_os = "linux"), allow(dead_code))]
pub enum Orphans {
    /// All children of this process.
    Children,
    /// All but those that come from other children of this process, such as a `tee` for its output. Those lack this mark, and are in a group that was
    /// there before the command, or have the environment of this process.
    NewChildren { mark: String, groups: HashSet<pid_t> },
    /// As first process of a container, where orphans come from anywhere: those that have this mark in `IPC_MUTEX_EXEC`.
    MarkedChildren(String),
    /// The same once that process is dead: whoever looks after them then looks after this process, too.
    MarkedSiblings(String),
}

pub struct Family {
    /// See [`Family::group`].
    pub group: AtomicI32,
    #[cfg_attr(not(target_os = "linux"), allow(dead_code))]
    pub orphans: Orphans,
    /// A child that is not of the family, see `guard.rs`.
    #[cfg_attr(not(target_os = "linux"), allow(dead_code))]
    pub guard: pid_t,
}

impl Family {
    /// The number of the command, and of its group; [`NOBODY`] when that is known to be over, as the number may be somebody else's then.
    pub fn group(&self) -> pid_t {
        self.group.load(Relaxed)
    }

    /// Whether nobody in the group is left, and that is news. The command must have ended.
    pub fn has_lost_group(&self) -> bool {
        let is_over = !send(-self.group(), 0);
        is_over && self.group.swap(NOBODY, Relaxed) != NOBODY
    }

    /// Whether a process is left, as far as the system shows them: those of other users may be hidden. One that has ended counts until its parent has
    /// noticed: it may have started another one while we looked.
    ///
    /// # Errors
    /// The system cannot tell now.
    pub fn is_left(&self) -> io::Result<bool> {
        Ok(send(-self.group(), 0) || !self.members()?.is_empty())
    }

    /// Whether the system shows members, and all have ended. The second look finds a process that one of them started during the first.
    pub fn has_only_zombies(&self) -> bool {
        let zombies = || -> Option<HashSet<pid_t>> {
            let members = self.members().ok()?.into_iter();
            members.map(|member| member.is_over().then_some(member.pid)).collect()
        };
        zombies().is_some_and(|first| !first.is_empty() && zombies() == Some(first))
    }

    /// Sends a signal to the group, once to each in it, and if wanted to those who have left it.
    pub fn send(&self, signal: c_int, everybody: bool) {
        send(-self.group(), signal);
        if everybody {
            for member in self
                .members()
                .into_iter()
                .flatten()
                .filter(|member| member.group != self.group())
            {
                send(member.pid, signal);
            }
        }
    }

    /// Stops all that still run, even what has left the group or ignores the keyboard. Returns their numbers.
    pub fn halt(&self) -> Vec<pid_t> {
        let mut halted = Vec::new();
        loop {
            let running = self.members().into_iter().flatten();
            let running = running.filter(|member| {
                !matches!(member.state, 'T' | 't') && !member.is_over() && !halted.contains(&member.pid)
            });
            // Whoever was sent this starts nobody any more: in the end, none is new.
            let new: Vec<pid_t> = running.map(|member| member.pid).collect();
            if new.is_empty() {
                return halted;
            }
            for &pid in &new {
                send(pid, libc::SIGSTOP);
            }
            halted.extend(new);
        }
    }

    /// Lets those go on that [`Family::halt`] has stopped.
    pub fn proceed(&self, halted: &[pid_t]) {
        let members = self.members().into_iter().flatten();
        for member in members.filter(|member| halted.contains(&member.pid)) {
            send(member.pid, libc::SIGCONT);
        }
    }

    /// Those that the system shows.
    ///
    /// # Errors
    /// It lacks descriptors or memory to do so.
    #[cfg(target_os = "linux")]
    pub fn members(&self) -> io::Result<Vec<Process>> {
        let (own, all) = Process::all()?;
        let parent = match self.orphans {
            Orphans::MarkedSiblings(_) => all.iter().find(|each| each.number == own).map(|own| own.parent),
            _ => Some(own),
        };
        let (mut members, mut others) = (Vec::new(), Vec::new());
        for process in all.into_iter().filter(|process| process.pid != self.guard) {
            if process.group == self.group() || (Some(process.parent) == parent && self.is_ours(&process)?) {
                members.push(process);
            } else {
                others.push(process);
            }
        }
        loop {
            let is_child = |process: &Process| members.iter().any(|member| member.number == process.parent);
            let (more, rest): (Vec<_>, Vec<_>) = others.into_iter().partition(is_child);
            if more.is_empty() {
                return Ok(members);
            }
            members.extend(more);
            others = rest;
        }
    }

    /// Whether the command waits, deaf, for a child that was stopped before it became another program (vfork).
    #[cfg(target_os = "linux")]
    pub fn is_stuck(&self) -> bool {
        let is_stopped_child = |member: &Process| member.parent == self.group() && member.state == 'T';
        matches!(Process::read(self.group()), Ok(Some(command)) if command.state == 'D')
            && self.members().is_ok_and(|members| members.iter().any(is_stopped_child))
    }

    /// Whether the command itself stops when a process of its group asks for the terminal. `timeout`, `runuser` and `strace` do not.
    #[cfg(target_os = "linux")]
    pub fn stops_for_terminal(&self) -> bool {
        matches!(Process::read(self.group()), Ok(Some(command))
            if command.signal_in(&["SigBlk", "SigIgn", "SigCgt"], &FROM_BACKGROUND).is_none())
    }

    /// Whether a process of the group still runs, and has a handler for SIGTSTP.
    #[cfg(target_os = "linux")]
    pub fn handles_stop(&self) -> bool {
        let mut members = self.members().into_iter().flatten();
        members.any(|member| {
            member.group == self.group()
                && !matches!(member.state, 'T' | 't' | 'Z')
                && member.signal_in(&["SigCgt"], &[libc::SIGTSTP]).is_some()
        })
    }

    /// The signal by which the terminal has stopped processes of the group: the one that was `heard`, or one that the system still shows.
    /// A stop for an unknown reason does not count, as somebody may have sent SIGSTOP on purpose.
    #[cfg(target_os = "linux")]
    pub fn terminal_stop(&self, heard: Option<c_int>) -> Option<c_int> {
        let (_, mut group) = Process::all().ok()?;
        group.retain(|process| process.group == self.group() && !process.is_over());
        if !group.iter().any(|member| matches!(member.state, 'T' | 't')) {
            return None;
        }
        let shown = |member: &Process| {
            let stop = member.stop_signal.filter(|signal| FROM_BACKGROUND.contains(signal));
            // Where the signal is blocked, it is pending until SIGCONT.
            stop.or_else(|| member.signal_in(&["ShdPnd"], &FROM_BACKGROUND))
        };
        heard.or_else(|| group.iter().find_map(shown))
    }

    /// Whether an orphan comes from the command.
    #[cfg(target_os = "linux")]
    fn is_ours(&self, process: &Process) -> io::Result<bool> {
        Ok(match &self.orphans {
            Orphans::Children => true,
            Orphans::NewChildren { mark, groups } => {
                let variables = process.variables()?;
                is_marked(&variables, mark) || !(groups.contains(&process.group) || are_like_ours(&variables))
            }
            Orphans::MarkedChildren(mark) | Orphans::MarkedSiblings(mark) => is_marked(&process.variables()?, mark),
        })
    }

    #[cfg(not(target_os = "linux"))]
    fn members(&self) -> io::Result<Vec<Process>> {
        Ok(Vec::new())
    }

    #[cfg(not(target_os = "linux"))]
    pub fn is_stuck(&self) -> bool {
        false
    }

    #[cfg(not(target_os = "linux"))]
    pub fn handles_stop(&self) -> bool {
        false
    }

    #[cfg(not(target_os = "linux"))]
    pub fn stops_for_terminal(&self) -> bool {
        true
    }

    #[cfg(not(target_os = "linux"))]
    pub fn terminal_stop(&self, heard: Option<c_int>) -> Option<c_int> {
        heard
    }
}

/// Whether the mark is among these variables, each of which ends with NUL.
#[cfg(target_os = "linux")]
fn is_marked(variables: &[u8], mark: &str) -> bool {
    let marks = |variable| <[u8]>::strip_prefix(variable, MARK.as_bytes())?.strip_prefix(b"=");
    let marks = variables.split(|byte| *byte == 0).filter_map(marks);
    marks
        .flat_map(|marks| marks.split(|byte| *byte == b' '))
        .any(|each| each == mark.as_bytes())
}

/// Whether most variables of this process are among them, but for those that shells change. `env -i`, `su -` and a process title leave few.
#[cfg(target_os = "linux")]
fn are_like_ours(variables: &[u8]) -> bool {
    let theirs: HashSet<&[u8]> = variables.split(|byte| *byte == 0).collect();
    let ours =
        std::env::vars_os().filter(|(name, _)| !["_", "SHLVL", "PWD", "OLDPWD"].iter().any(|changed| name == changed));
    let (same, others): (Vec<_>, Vec<_>) = ours
        .partition(|(name, value)| theirs.contains(&*[name.as_encoded_bytes(), value.as_encoded_bytes()].join(&b'=')));
    same.len() > 3 * others.len()
}

/// Whether there was somebody to send it to.
pub fn send(pid: pid_t, signal: c_int) -> bool {
    // SAFETY: numbers only.
    unsafe { libc::kill(pid, signal) == 0 || io::Error::last_os_error().raw_os_error() == Some(libc::EPERM) }
}
