//! Locks files, and finds out whether others use them. Node.js can do neither.

use napi::bindgen_prelude::{Error, Result, Status};
use napi_derive::napi;
use std::io;

/// Locks an open file with `flock`, without waiting. Returns false when the file is locked already. The lock ends when the
/// descriptor is closed, and so at the latest when the process ends.
#[napi]
pub fn lock_file(descriptor: i32) -> Result<bool> {
    // SAFETY: the call uses no memory, and returns an error for a wrong descriptor.
    if unsafe { libc::flock(descriptor, libc::LOCK_EX | libc::LOCK_NB) } == 0 {
        return Ok(true);
    }
    let error = io::Error::last_os_error();
    if error.kind() == io::ErrorKind::WouldBlock {
        return Ok(false);
    }
    Err(Error::new(Status::GenericFailure, error.to_string()))
}

/// The same number on all architectures for which the addon is built. libc does not have it.
const F_SETSIG: libc::c_int = 10;

/// Whether nobody else has this file open, in this process or in another one. Also false when the system does not tell.
#[napi]
pub fn is_open_once(descriptor: i32) -> bool {
    // The kernel gives a write lease only to the only user of a file. If somebody opens the file during the lease, this
    // process gets a signal. The usual SIGIO would end it, and SIGURG is ignored.
    // SAFETY: the calls use no memory, and return an error for a wrong descriptor.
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
