//! The supervisor's parent. Each of the two ends the program's processes if the other is killed.
//!
//! `dqlited run` cannot adopt these processes itself, because it could not tell them from those of a shell
//! that has started other children and then replaced itself with `dqlited run`.

use std::ffi::{c_char, CStr};
use std::io;
use std::os::unix::process::parent_id;

use crate::control::Control;
use crate::program::SIGNAL_BASE;
use crate::system::check;

const NAME: &CStr = c"dqlited-guard";

extern "C" {
    /// `argv[0]`, in both glibc and musl.
    static program_invocation_name: *mut c_char;
}

pub enum Role {
    /// The supervisor has ended with this exit code.
    Guard(i32),
    Supervisor(Guard),
}

/// The guard, as the supervisor sees it.
pub struct Guard(u32);

impl Guard {
    /// The supervisor gets SIGCHLD when this becomes true.
    pub fn has_died(&self) -> bool {
        parent_id() != self.0
    }

    /// Ends the guard, without giving it a chance to end the program's processes.
    pub fn dismiss(&self) {
        if !self.has_died() {
            // SAFETY: the call takes only integers.
            unsafe { libc::kill(self.0 as libc::pid_t, libc::SIGKILL) };
        }
    }
}

/// Returns at once in the supervisor, and in the guard when the supervisor has ended. Must be called while
/// this process has a single thread, and all signals are blocked.
pub fn fork(control: &Control) -> io::Result<Role> {
    let guard = Guard(std::process::id());
    let mut status = 0;
    // SAFETY: with a single thread, the child can call any function. The pointer is valid during the call.
    unsafe {
        check(libc::prctl(libc::PR_SET_CHILD_SUBREAPER, 1))?;
        let supervisor = check(libc::fork())?;
        if supervisor == 0 {
            check(libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGCHLD))?;
            return Ok(Role::Supervisor(guard));
        }
        libc::setsid();
        rename();
        check(libc::waitpid(supervisor, &mut status, 0))?;
    }
    if libc::WIFEXITED(status) {
        return Ok(Role::Guard(libc::WEXITSTATUS(status)));
    }
    control.send("died");
    Ok(Role::Guard(SIGNAL_BASE + libc::WTERMSIG(status)))
}

/// Keeps a command that kills the supervisor by name from killing the guard too.
fn rename() {
    // SAFETY: `argv[0]` is writable, nothing else refers to it, and its final NUL stays in place.
    unsafe {
        libc::prctl(libc::PR_SET_NAME, NAME.as_ptr());
        libc::strncpy(program_invocation_name, NAME.as_ptr(), libc::strlen(program_invocation_name));
    }
}
