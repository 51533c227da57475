//! Connects processes that run as another user to `dqlited run`, whose sockets only its own user can reach.
//!
//! A process proves its rights on a mapped file by opening the placeholder and sending the descriptor, so
//! the kernel has the last word on modes, groups, ACLs and capabilities. In return it gets a connection to
//! `dqlited run` on which we have already described that descriptor. See src/run/guest.ts.

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::thread;
use std::time::Duration;

use crate::{ancillary, family, system};

/// The pause after a failure to accept, which usually means that we are out of descriptors.
const BACKOFF: Duration = Duration::from_millis(100);

pub fn bind(socket: &Path) -> io::Result<UnixListener> {
    system::bind_public(&socket.with_file_name("gate"), |path| UnixListener::bind(path))
}

/// Serves the gate on other threads, so that a slow peer delays nobody else.
pub fn serve(listener: UnixListener, socket: &'static Path) -> io::Result<()> {
    let accept = move || loop {
        let Ok((stream, _)) = listener.accept() else {
            thread::sleep(BACKOFF);
            continue;
        };
        if let Some(peer) = peer_of(&stream).filter(family::includes) {
            let _ = thread::Builder::new().spawn(move || admit(&stream, peer.uid, socket));
        }
    };
    thread::Builder::new().spawn(accept).map(drop)
}

fn peer_of(stream: &UnixStream) -> Option<libc::ucred> {
    let mut peer = libc::ucred { pid: 0, uid: 0, gid: 0 };
    let mut length = size_of_val(&peer) as libc::socklen_t;
    let (socket, target) = (stream.as_raw_fd(), (&raw mut peer).cast());
    // SAFETY: the pointer and the length describe `peer`.
    let result =
        unsafe { libc::getsockopt(socket, libc::SOL_SOCKET, libc::SO_PEERCRED, target, &mut length) };
    (result == 0).then_some(peer)
}

fn admit(stream: &UnixStream, user: libc::uid_t, socket: &Path) -> io::Result<()> {
    let proof = ancillary::receive_descriptor(stream)?.map(File::from);
    let description = proof.as_ref().map_or(Ok([0; 3]), describe)?;
    let words = [[user.into()].as_slice(), &description].concat();
    let mut link = UnixStream::connect(socket.with_file_name("guests"))?;
    link.write_all(&words.into_iter().flat_map(u64::to_le_bytes).collect::<Vec<_>>())?;
    ancillary::send_descriptor(stream, Some(link.as_fd()))
}

/// Returns the rights (1 to read, 2 to read and write), the device and the inode.
fn describe(file: &File) -> io::Result<[u64; 3]> {
    // SAFETY: the descriptor is open.
    let flags = system::check(unsafe { libc::fcntl(file.as_raw_fd(), libc::F_GETFL) })?;
    // Opening with O_PATH needs no rights.
    let rights = match flags & (libc::O_ACCMODE | libc::O_PATH) {
        libc::O_RDONLY => 1,
        libc::O_RDWR => 2,
        _ => 0,
    };
    file.metadata().map(|status| [rights, status.dev(), status.ino()])
}
