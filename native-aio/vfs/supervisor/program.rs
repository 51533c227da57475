//! Starts the program, and collects its exit code.

use std::ffi::{c_int, OsString};
use std::fs::File;
use std::io;
use std::mem::zeroed;
use std::os::unix::process::{parent_id, CommandExt};
use std::process::Command;
use std::ptr::null_mut;

use crate::system::{check, own};

/// Shells report death by a signal as this number plus the signal's.
pub const SIGNAL_BASE: i32 = 128;
pub const KILLED: i32 = SIGNAL_BASE + libc::SIGKILL;

/// systemd puts the id of a service's main process in these variables, and a program ignores the watchdog
/// or the sockets unless the id is its own.
const MAIN_PROCESS_VARIABLES: [&str; 3] = ["WATCHDOG_PID", "LISTEN_PID", "SYSTEMD_EXEC_PID"];

/// Blocks all signals, which are meant for the program. Returns a file that has a record for each SIGCHLD.
pub fn block_signals() -> io::Result<File> {
    // SAFETY: the set is initialized before each use, and the descriptor is new.
    unsafe {
        let mut set = zeroed();
        libc::sigfillset(&mut set);
        check(libc::sigprocmask(libc::SIG_SETMASK, &set, null_mut()))?;
        libc::sigemptyset(&mut set);
        libc::sigaddset(&mut set, libc::SIGCHLD);
        own(libc::signalfd(-1, &set, libc::SFD_CLOEXEC | libc::SFD_NONBLOCK))
    }
}

pub struct Program {
    pub id: libc::pid_t,
    /// `None` while the program runs.
    pub code: Option<i32>,
}

impl Program {
    /// Must be called while this process has a single thread.
    pub fn start(words: &[OsString], launcher: u32) -> io::Result<Self> {
        let (launcher, supervisor) = (launcher.to_string(), std::process::id());
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]);
        // SAFETY: with a single thread, the child of a fork can call any function.
        unsafe {
            // Orphans become our children, so no descendant can get out of sight.
            check(libc::prctl(libc::PR_SET_CHILD_SUBREAPER, 1))?;
            command.pre_exec(move || {
                check(libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL))?;
                if parent_id() != supervisor {
                    libc::_exit(KILLED);
                }
                for name in MAIN_PROCESS_VARIABLES {
                    if std::env::var(name).is_ok_and(|id| id == launcher) {
                        set_variable(name, &std::process::id().to_string())?;
                    }
                }
                check(libc::sigprocmask(libc::SIG_SETMASK, &zeroed(), null_mut())).map(drop)
            });
        }
        let id = command.spawn()?.id() as libc::pid_t;
        // The program keeps the terminal and the process group. We leave both, so that a signal that stops
        // or kills the whole group does not prevent us from ending the descendants.
        // SAFETY: the call has no arguments.
        unsafe { libc::setsid() };
        Ok(Self { id, code: None })
    }

    pub fn signal(&self, signal: c_int) {
        if self.code.is_none() {
            // SAFETY: the id cannot be reused before `reap` has set the code.
            unsafe { libc::kill(self.id, signal) };
        }
    }

    /// Collects the children that have exited. Returns false if no descendant is left.
    pub fn reap(&mut self) -> bool {
        loop {
            let mut status = 0;
            // SAFETY: the pointer is valid during the call.
            match unsafe { libc::waitpid(-1, &mut status, libc::WNOHANG) } {
                0 => return true,
                ..0 => return false,
                id if id != self.id || self.code.is_some() => {}
                _ if libc::WIFSIGNALED(status) => self.code = Some(SIGNAL_BASE + libc::WTERMSIG(status)),
                _ => self.code = Some(libc::WEXITSTATUS(status)),
            }
        }
    }
}

/// `std::env::set_var` would wait for a lock that `Command::spawn` holds across the fork.
unsafe fn set_variable(name: &str, value: &str) -> io::Result<()> {
    let (name, value) = (std::ffi::CString::new(name)?, std::ffi::CString::new(value)?);
    check(libc::setenv(name.as_ptr(), value.as_ptr(), 1)).map(drop)
}
