//! The socket to `dqlited run`, which carries one message on each line.

use std::ffi::c_int;
use std::io::{self, Read, Write};
use std::os::fd::{AsRawFd, FromRawFd, RawFd};
use std::os::unix::net::UnixStream;

use crate::system;

pub enum Command {
    Signal(c_int),
    Deadline(u64),
    /// `dqlited run` is gone.
    Closed,
}

pub struct Control {
    socket: UnixStream,
    input: String,
}

impl Control {
    pub fn new(descriptor: RawFd) -> io::Result<Self> {
        // SAFETY: the descriptor is inherited for this purpose, and `fcntl` fails if it is not open.
        let socket = unsafe {
            system::check(libc::fcntl(descriptor, libc::F_SETFD, libc::FD_CLOEXEC))?;
            UnixStream::from_raw_fd(descriptor)
        };
        socket.set_nonblocking(true)?;
        Ok(Self { socket, input: String::new() })
    }

    pub fn descriptor(&self) -> RawFd {
        self.socket.as_raw_fd()
    }

    /// Drops the message if `dqlited run` has stopped reading. Linux does not split a write this small.
    pub fn send(&self, message: &str) {
        let _ = (&self.socket).write_all(format!("{message}\n").as_bytes());
    }

    /// Waits for room if necessary, which is harmless once there is no program to supervise.
    pub fn send_last(&self, message: &str) {
        let _ = self.socket.set_nonblocking(false);
        self.send(message);
    }

    /// Waits until `dqlited run` has closed its side. If we closed first, its next write would fail, and
    /// Node.js would discard the messages that it has not read yet.
    pub fn wait_for_end(&self) {
        let _ = io::copy(&mut &self.socket, &mut io::sink());
    }

    /// Closes the socket, and the descriptors that we have inherited for the program, which precede it.
    pub fn close_with_inherited(self) {
        for descriptor in 0..self.descriptor() {
            // SAFETY: the descriptors that this process owns have FD_CLOEXEC.
            unsafe {
                if libc::fcntl(descriptor, libc::F_GETFD) == 0 {
                    libc::close(descriptor);
                }
            }
        }
    }

    /// Returns the commands that have arrived.
    pub fn receive(&mut self) -> Vec<Command> {
        match self.socket.read_to_string(&mut self.input) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            _ => return vec![Command::Closed],
        }
        let end = self.input.rfind('\n').map_or(0, |at| at + 1);
        self.input.drain(..end).as_str().lines().filter_map(parse).collect()
    }
}

fn parse(line: &str) -> Option<Command> {
    match line.split_once(' ')? {
        ("signal", number) => number.parse().ok().map(Command::Signal),
        ("deadline", at_ms) => at_ms.parse().ok().map(Command::Deadline),
        _ => None,
    }
}
