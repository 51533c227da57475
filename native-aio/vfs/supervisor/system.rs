//! Small wrappers around system calls.

use std::ffi::c_int;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::fd::FromRawFd;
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

/// Binds a socket that every user can reach, in place of the one of an earlier supervisor. The caller must
/// check each peer with `family::includes`.
pub fn bind_public<S>(path: &Path, bind: impl Fn(&Path) -> io::Result<S>) -> io::Result<S> {
    let _ = fs::remove_file(path);
    let socket = bind(path)?;
    fs::set_permissions(path, Permissions::from_mode(0o666))?;
    Ok(socket)
}
