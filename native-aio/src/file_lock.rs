//! Locks files and detects whether they are open elsewhere, neither of which Node.js can do.

use napi::bindgen_prelude::{Error, Result, Status};
use napi_derive::napi;
use std::io;

/// Tries to lock an open file with `flock`, without blocking. Returns false if it is already locked. The lock
/// is released when the descriptor is closed, at the latest when the process exits.
#[napi]
pub fn lock_file(descriptor: i32) -> Result<bool> {
    // SAFETY: the call takes no pointers, and returns an error for an invalid descriptor.
    outcome_of_lock(unsafe { libc::flock(descriptor, libc::LOCK_EX | libc::LOCK_NB) })
}

/// Tries to change the lock on a range of a file's bytes, without blocking. Returns false if another lock
/// conflicts. These are the locks that SQLite uses, except that they belong to the descriptor.
#[napi]
pub fn lock_range(
    descriptor: i32,
    #[napi(ts_arg_type = "'shared' | 'exclusive' | 'none'")] kind: String,
    start: u32,
    length: u32,
) -> Result<bool> {
    // SAFETY: `flock` consists of integers, so all zeros are a valid value.
    let mut range: libc::flock = unsafe { std::mem::zeroed() };
    range.l_type = match kind.as_str() {
        "shared" => libc::F_RDLCK,
        "exclusive" => libc::F_WRLCK,
        _ => libc::F_UNLCK,
    } as _;
    range.l_start = start as _;
    range.l_len = length as _;
    // SAFETY: `range` outlives the call, which returns an error for an invalid descriptor.
    outcome_of_lock(unsafe { libc::fcntl(descriptor, libc::F_OFD_SETLK, &range) })
}

fn outcome_of_lock(status: libc::c_int) -> Result<bool> {
    if status == 0 {
        return Ok(true);
    }
    let error = io::Error::last_os_error();
    if error.kind() == io::ErrorKind::WouldBlock {
        return Ok(false);
    }
    Err(Error::new(Status::GenericFailure, error.to_string()))
}

/// The `fcntl` command that selects which signal the kernel sends for a descriptor. The libc crate does not
/// define it. Its value is the same on all architectures that the addon is built for.
const F_SETSIG: libc::c_int = 10;

/// Returns true if the file is not open anywhere else, in this process or another. Returns false if that
/// cannot be determined.
#[napi]
pub fn is_open_once(descriptor: i32) -> bool {
    // Take a write lease and release it again: the kernel grants one only if the file is not open elsewhere.
    // If someone opens the file while the lease is held, the kernel signals this process. The default signal,
    // SIGIO, would kill the process, so first switch to SIGURG, which is ignored.
    // SAFETY: the calls take no pointers, and return an error for an invalid descriptor.
    unsafe {
        libc::fcntl(descriptor, F_SETSIG, libc::SIGURG) == 0
            && libc::fcntl(descriptor, libc::F_SETLEASE, libc::F_WRLCK) == 0
            && libc::fcntl(descriptor, libc::F_SETLEASE, libc::F_UNLCK) == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::File;
    use std::os::fd::AsRawFd;

    #[test]
    fn a_file_stays_locked_until_the_descriptor_is_closed() {
        let path = std::env::temp_dir().join(format!("native-aio-{}-lock", std::process::id()));
        let first = File::create(&path).unwrap();
        let second = File::open(&path).unwrap();
        assert!(lock_file(first.as_raw_fd()).unwrap());
        assert!(!lock_file(second.as_raw_fd()).unwrap());
        drop(first);
        assert!(lock_file(second.as_raw_fd()).unwrap());
        std::fs::remove_file(&path).unwrap();
    }
}
