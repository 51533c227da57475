//! Abstract Unix sockets for Node.js 20. That version pads an abstract socket's name with zeros to the full
//! 108 bytes. The kernel treats the padded name as a different one, so other programs cannot find the socket.

use napi_derive::napi;
use std::io;
use std::mem::{offset_of, zeroed};
use std::os::fd::{AsRawFd, FromRawFd, IntoRawFd, OwnedFd};

type SystemCall = unsafe extern "C" fn(i32, *const libc::sockaddr, libc::socklen_t) -> i32;

/// Creates a Unix socket bound to the abstract name `name`. Returns a descriptor that Node.js can listen on,
/// or a negative errno.
#[napi]
pub fn bind_abstract_socket(name: String) -> i32 {
    descriptor_or_errno(open_socket(&name, libc::bind))
}

/// Connects to the Unix socket with the abstract name `name`. Returns the connected descriptor or a negative
/// errno. Never blocks, and returns -EAGAIN if the server's accept queue is full.
#[napi]
pub fn connect_abstract_socket(name: String) -> i32 {
    descriptor_or_errno(open_socket(&name, libc::connect))
}

fn descriptor_or_errno(opened: io::Result<OwnedFd>) -> i32 {
    match opened {
        Ok(descriptor) => descriptor.into_raw_fd(),
        Err(error) => -error.raw_os_error().unwrap_or(libc::EIO),
    }
}

/// Creates a socket and applies `call`, which is `bind` or `connect`, to it with the abstract address `name`.
fn open_socket(name: &str, call: SystemCall) -> io::Result<OwnedFd> {
    // SAFETY: all fields are integers, for which zero is valid.
    let mut address: libc::sockaddr_un = unsafe { zeroed() };
    // Leaving the first byte zero makes the name abstract.
    let Some(target) = address.sun_path.get_mut(1..=name.len()) else {
        return Err(io::Error::from_raw_os_error(libc::ENAMETOOLONG));
    };
    for (to, from) in target.iter_mut().zip(name.bytes()) {
        *to = from as libc::c_char;
    }
    address.sun_family = libc::AF_UNIX as libc::sa_family_t;
    let length = offset_of!(libc::sockaddr_un, sun_path) + 1 + name.len();
    // SAFETY: the descriptor is new and has no other owner. `address` is at least `length` bytes long.
    unsafe {
        let kind = libc::SOCK_STREAM | libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC;
        let descriptor = libc::socket(libc::AF_UNIX, kind, 0);
        if descriptor < 0 {
            return Err(io::Error::last_os_error());
        }
        let socket = OwnedFd::from_raw_fd(descriptor);
        if call(socket.as_raw_fd(), (&raw const address).cast(), length as libc::socklen_t) < 0 {
            return Err(io::Error::last_os_error());
        }
        Ok(socket)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::linux::net::SocketAddrExt;
    use std::os::unix::net::{SocketAddr, UnixListener};

    #[test]
    fn other_programs_find_the_socket_by_the_same_name() {
        let name = format!("native-aio-{}-name", std::process::id());
        let address = SocketAddr::from_abstract_name(&name).unwrap();
        let listener = UnixListener::bind_addr(&address).unwrap();
        open_socket(&name, libc::connect).unwrap();
        assert_eq!(bind_abstract_socket(name.clone()), -libc::EADDRINUSE);
        drop(listener);
        assert_eq!(connect_abstract_socket(name.clone()), -libc::ECONNREFUSED);
        let bound = UnixListener::from(open_socket(&name, libc::bind).unwrap());
        assert_eq!(bound.local_addr().unwrap().as_abstract_name(), Some(name.as_bytes()));
    }

    #[test]
    fn a_name_has_107_bytes_at_most() {
        let name = format!("{:x>107}", std::process::id());
        open_socket(&name, libc::bind).unwrap();
        assert_eq!(bind_abstract_socket(format!("{name}x")), -libc::ENAMETOOLONG);
    }
}
