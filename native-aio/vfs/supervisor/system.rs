//! Small wrappers around system calls.

use std::ffi::c_int;
use std::fs::{self, File, Permissions};
use std::io;
use std::mem::zeroed;
use std::os::fd::{FromRawFd, RawFd};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

pub fn check(result: c_int) -> io::Result<c_int> {
    if result < 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(result)
}

/// # Safety
/// `result` must come from a call that returns a new descriptor.
pub unsafe fn own(result: c_int) -> io::Result<File> {
    check(result).map(|descriptor| File::from_raw_fd(descriptor))
}

/// Blocks all signals. Returns a file that has a record for each `wanted` one, or for all if that is `None`.
pub fn block_signals(wanted: Option<c_int>) -> io::Result<File> {
    // SAFETY: the set is initialized before each use, and the descriptor is new.
    unsafe {
        let mut set = zeroed();
        libc::sigfillset(&mut set);
        check(libc::sigprocmask(libc::SIG_SETMASK, &set, std::ptr::null_mut()))?;
        if let Some(signal) = wanted {
            libc::sigemptyset(&mut set);
            libc::sigaddset(&mut set, signal);
        }
        own(libc::signalfd(-1, &set, libc::SFD_CLOEXEC | libc::SFD_NONBLOCK))
    }
}

/// Waits until a descriptor is readable, and returns which are. Negative descriptors are ignored, and a
/// negative timeout is none.
pub fn wait_for<const N: usize>(descriptors: [RawFd; N], timeout_ms: c_int) -> [bool; N] {
    let mut entries = descriptors.map(|fd| libc::pollfd { fd, events: libc::POLLIN, revents: 0 });
    // SAFETY: the pointer and the length describe `entries`.
    unsafe { libc::poll(entries.as_mut_ptr(), N as libc::nfds_t, timeout_ms) };
    entries.map(|entry| entry.revents != 0)
}

/// Binds a socket that every user can reach, in place of the one of an earlier supervisor. The caller must
/// check each peer with `family::includes`.
pub fn bind_public<S>(path: &Path, bind: impl Fn(&Path) -> io::Result<S>) -> io::Result<S> {
    let _ = fs::remove_file(path);
    let socket = bind(path)?;
    fs::set_permissions(path, Permissions::from_mode(0o666))?;
    Ok(socket)
}
