//! Unix datagram sockets, which Node.js lacks.

use napi_derive::napi;
use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

/// Sends `text` to the Unix datagram socket at `address`, which is a path, or `@` and an abstract name.
/// Returns 0 or a negative errno. Never blocks, and returns -EAGAIN if the receiver's queue is full.
#[napi]
pub fn send_datagram(address: String, text: String) -> i32 {
    send(&address, &text).map_or_else(|error| -error.raw_os_error().unwrap_or(libc::EINVAL), |_| 0)
}

fn send(address: &str, text: &str) -> io::Result<usize> {
    let address = match address.strip_prefix('@') {
        Some(name) => SocketAddr::from_abstract_name(name),
        None => SocketAddr::from_pathname(address),
    }?;
    let socket = UnixDatagram::unbound()?;
    socket.set_nonblocking(true)?;
    socket.send_to_addr(text.as_bytes(), &address)
}
