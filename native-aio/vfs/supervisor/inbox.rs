//! A datagram socket for messages from the program's processes to `dqlited run`.

use std::ffi::c_int;
use std::io;
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::net::UnixDatagram;
use std::path::Path;

use crate::{ancillary, family, system};

/// systemd has the same limit.
const MAX_MESSAGE_BYTES: usize = 4096;
/// A flood of messages must not keep the main thread from its deadline.
const MAX_MESSAGES_PER_ROUND: usize = 64;

pub struct Inbox {
    name: &'static str,
    socket: UnixDatagram,
}

impl Inbox {
    /// Binds the socket `name` in the directory of `sibling`.
    pub fn bind(sibling: &Path, name: &'static str) -> io::Result<Self> {
        let socket = system::bind_public(&sibling.with_file_name(name), |path| UnixDatagram::bind(path))?;
        socket.set_nonblocking(true)?;
        let on: c_int = 1;
        let (value, length) = ((&raw const on).cast(), size_of_val(&on) as libc::socklen_t);
        // SAFETY: the pointer and the length describe `on`.
        system::check(unsafe {
            libc::setsockopt(socket.as_raw_fd(), libc::SOL_SOCKET, libc::SO_PASSCRED, value, length)
        })?;
        Ok(Self { name, socket })
    }

    pub fn descriptor(&self) -> RawFd {
        self.socket.as_raw_fd()
    }

    /// Returns the waiting messages as lines for the control socket. Those of strangers are dropped.
    pub fn take(&self) -> Vec<String> {
        let mut lines = Vec::new();
        let mut buffer = [0; MAX_MESSAGE_BYTES];
        for _ in 0..MAX_MESSAGES_PER_ROUND {
            // SAFETY: SCM_CREDENTIALS carries a `ucred`.
            let received = unsafe { ancillary::receive(&self.socket, &mut buffer, libc::SCM_CREDENTIALS) };
            let Ok((length, sender)) = received else { break };
            if sender.as_ref().is_some_and(family::includes) {
                let text = String::from_utf8_lossy(&buffer[..length]).replace(['\n', '\r'], "\0");
                lines.push(format!("{} {text}", self.name));
            }
        }
        lines
    }
}
