//! Starts the program, and collects its exit code.

use std::ffi::{c_int, OsString};
use std::io;
use std::os::unix::process::{parent_id, CommandExt};
use std::process::Command;

use crate::control::Control;
use crate::family;
use crate::inheritance::{unescaped, Inheritance};
use crate::system::check;

/// Shells report death by a signal as this number plus the signal's.
pub const SIGNAL_BASE: i32 = 128;
pub const KILLED: i32 = SIGNAL_BASE + libc::SIGKILL;

/// systemd puts the id of a service's main process in these variables, and a program ignores the watchdog
/// or the sockets unless the id is its own.
const MAIN_PROCESS_VARIABLES: [&str; 3] = ["WATCHDOG_PID", "LISTEN_PID", "SYSTEMD_EXEC_PID"];

pub struct Program {
    pub id: libc::pid_t,
    /// `None` while the program runs.
    pub code: Option<i32>,
    /// True if the program has exited, rather than been ended by a signal.
    pub has_exited: bool,
    launcher: libc::pid_t,
    has_terminal: bool,
    /// True if `dqlited run` has been told to stop along with the program.
    is_suspended: bool,
}

impl Program {
    /// Must be called while this process has a single thread.
    pub fn start(words: &[OsString], launcher: u32, inheritance: Inheritance) -> io::Result<Self> {
        let supervisor = std::process::id();
        let mut command = Command::new(unescaped(&words[0]));
        command.args(words[1..].iter().map(|word| unescaped(word)));
        // SAFETY: the call takes only an integer.
        let has_terminal = (0..3).any(|stream| unsafe { libc::tcgetpgrp(stream) } > 0);
        for (name, value) in std::env::vars_os() {
            let original = (unescaped(&name), unescaped(&value));
            if original.0 != name || original.1 != value {
                std::env::remove_var(name);
                std::env::set_var(original.0, original.1);
            }
        }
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
                    if std::env::var(name).is_ok_and(|id| id == launcher.to_string()) {
                        set_variable(name, &std::process::id().to_string())?;
                    }
                }
                inheritance.apply()
            });
        }
        let id = command.spawn()?.id() as libc::pid_t;
        // The program keeps the terminal and the process group. We leave both, so that a signal that stops
        // or kills the whole group does not prevent us from ending the descendants.
        // SAFETY: the call has no arguments.
        unsafe { libc::setsid() };
        let launcher = launcher as libc::pid_t;
        Ok(Self { id, code: None, has_exited: false, launcher, has_terminal, is_suspended: false })
    }

    pub fn signal(&self, signal: c_int) {
        if self.code.is_none() {
            // SAFETY: the id cannot be reused before `reap` has set the code.
            unsafe { libc::kill(self.id, signal) };
        }
    }

    /// Collects the children that have exited, and reports what has happened to the program. Returns false if
    /// no descendant is left.
    pub fn reap(&mut self, control: &Control) -> bool {
        loop {
            let mut status = 0;
            // SAFETY: the pointer is valid during the call.
            match unsafe {
                libc::waitpid(-1, &mut status, libc::WNOHANG | libc::WUNTRACED | libc::WCONTINUED)
            } {
                0 => return true,
                ..0 => return false,
                id if id == self.id && self.code.is_none() => self.changed(status, control),
                _ => {}
            }
        }
    }

    fn changed(&mut self, status: c_int, control: &Control) {
        if libc::WIFSTOPPED(status) {
            // Without a terminal, SIGSTOP is not job control, and the other processes still need their database.
            if self.has_terminal || libc::WSTOPSIG(status) != libc::SIGSTOP {
                self.is_suspended = true;
                control.send(&format!("stopped {}", libc::WSTOPSIG(status)));
            }
            return;
        }
        if std::mem::take(&mut self.is_suspended) {
            family::resume(self.launcher);
        }
        if libc::WIFSIGNALED(status) {
            self.code = Some(SIGNAL_BASE + libc::WTERMSIG(status));
            control.send(&format!("signaled {}", libc::WTERMSIG(status)));
        } else if libc::WIFEXITED(status) {
            self.code = Some(libc::WEXITSTATUS(status));
            self.has_exited = true;
        }
    }
}

/// `std::env::set_var` would wait for a lock that `Command::spawn` holds across the fork.
unsafe fn set_variable(name: &str, value: &str) -> io::Result<()> {
    let (name, value) = (std::ffi::CString::new(name)?, std::ffi::CString::new(value)?);
    check(libc::setenv(name.as_ptr(), value.as_ptr(), 1)).map(drop)
}
