//! Reads many TCP sockets in a batch. This module is independent of Node.js, so unit tests can call it
//! directly.
//!
//! Reading takes two steps. `look` copies new data but leaves it in the kernel (`MSG_PEEK`), and `discard`
//! consumes it after it has been handled. This saves a TCP acknowledgement. When a program consumes data that
//! arrived in two segments, the kernel immediately sends a separate ACK packet. If the response has already
//! been sent, the ACK has piggybacked on it instead. On loopback, that extra packet is a quarter of the
//! kernel's work for a small request.

use std::io::{Error, Result};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::ptr::null_mut;

/// The maximum number of sockets that one call to `look` reads. The rest wait for the next call.
pub const MAX_READY: usize = 64;
/// The maximum number of bytes that one call to `look` reads from one socket.
const MAX_PIECE_BYTES: usize = 64 * 1024;
/// `look` reads no further sockets once its output buffer has fewer than this many bytes free.
const MIN_ROOM_BYTES: usize = 4096;

/// The result of reading one socket.
#[derive(Debug, PartialEq)]
pub struct Piece {
    /// The socket's number, as returned by `add`.
    pub number: u32,
    /// A byte count, 0 for end of stream, or a negative errno.
    pub result: i32,
}

struct Entry {
    file: libc::c_int,
    watched: bool,
    /// The number of bytes that `look` has copied but `discard` has not yet consumed.
    peeked: usize,
}

pub struct Sockets {
    epoll: OwnedFd,
    /// The sockets, indexed by number. `None` marks a free number.
    entries: Vec<Option<Entry>>,
    free: Vec<u32>,
    /// The numbers of the sockets that have peeked data to discard.
    peeked: Vec<u32>,
}

impl Sockets {
    pub fn new() -> Result<Self> {
        // SAFETY: the call takes no pointers.
        let epoll = unsafe { checked(libc::epoll_create1(libc::EPOLL_CLOEXEC))? };
        // SAFETY: the descriptor is new and has no other owner.
        let epoll = unsafe { OwnedFd::from_raw_fd(epoll) };
        Ok(Sockets { epoll, entries: Vec::new(), free: Vec::new(), peeked: Vec::new() })
    }

    /// Returns a descriptor that is readable whenever `look` would find data.
    pub fn descriptor(&self) -> libc::c_int {
        self.epoll.as_raw_fd()
    }

    pub fn is_empty(&self) -> bool {
        self.free.len() == self.entries.len()
    }

    /// Adds a socket and returns its number. `look` ignores the socket until `watch` is called. The socket
    /// must stay open until `remove` is called.
    pub fn add(&mut self, file: libc::c_int) -> Result<u32> {
        let (mut protocol, mut size) = (0, size_of::<libc::c_int>() as libc::socklen_t);
        // SAFETY: `protocol` and `size` are valid output locations.
        checked(unsafe {
            libc::getsockopt(file, libc::SOL_SOCKET, libc::SO_PROTOCOL, (&raw mut protocol).cast(), &mut size)
        })?;
        if protocol != libc::IPPROTO_TCP {
            // Only TCP can discard data without copying it (MSG_TRUNC), which `discard` relies on.
            return Err(Error::from_raw_os_error(libc::EPROTONOSUPPORT));
        }
        let entry = Some(Entry { file, watched: false, peeked: 0 });
        if let Some(number) = self.free.pop() {
            self.entries[number as usize] = entry;
            return Ok(number);
        }
        self.entries.push(entry);
        Ok(self.entries.len() as u32 - 1)
    }

    /// Makes `look` read this socket. Does nothing if it is already watched or does not exist.
    pub fn watch(&mut self, number: u32) -> Result<()> {
        let epoll = self.descriptor();
        let Some(entry) = self.entry(number).filter(|entry| !entry.watched) else { return Ok(()) };
        let mut event = libc::epoll_event { events: libc::EPOLLIN as u32, u64: number.into() };
        // SAFETY: `event` is valid memory.
        checked(unsafe { libc::epoll_ctl(epoll, libc::EPOLL_CTL_ADD, entry.file, &mut event) })?;
        entry.watched = true;
        Ok(())
    }

    /// Makes `look` ignore this socket until `watch` is called again. No data is lost.
    pub fn ignore(&mut self, number: u32) {
        let epoll = self.descriptor();
        let Some(entry) = self.entry(number).filter(|entry| entry.watched) else { return };
        entry.watched = false;
        // SAFETY: EPOLL_CTL_DEL ignores the event argument.
        unsafe { libc::epoll_ctl(epoll, libc::EPOLL_CTL_DEL, entry.file, null_mut()) };
    }

    /// Removes a socket, which other code may then read or close. Data that `look` has copied is not read
    /// again.
    pub fn remove(&mut self, number: u32) {
        self.discard_of(number);
        self.ignore(number);
        if let Some(entry) = self.entries.get_mut(number as usize) {
            if entry.take().is_some() {
                self.free.push(number);
            }
        }
    }

    /// Copies new data from the watched sockets consecutively into `room`, and calls `found` for each socket.
    /// Call `discard` once the data has been handled.
    pub fn look(&mut self, room: &mut [u8], mut found: impl FnMut(Piece)) {
        let mut events = [libc::epoll_event { events: 0, u64: 0 }; MAX_READY];
        // SAFETY: `events` has room for MAX_READY events.
        let count =
            unsafe { libc::epoll_wait(self.descriptor(), events.as_mut_ptr(), MAX_READY as libc::c_int, 0) };
        let mut used = 0;
        for event in events.iter().take(count.max(0) as usize) {
            let room = &mut room[used..];
            if room.len() < MIN_ROOM_BYTES {
                return;
            }
            let number = event.u64 as u32;
            let Some(result) = self.peek(number, room) else { continue };
            used += result.max(0) as usize;
            found(Piece { number, result });
        }
    }

    /// Copies one socket's new data without consuming it. Returns `None` if there is none.
    fn peek(&mut self, number: u32, room: &mut [u8]) -> Option<i32> {
        self.discard_of(number);
        let entry = self.entry(number)?;
        let length = room.len().min(MAX_PIECE_BYTES);
        let flags = libc::MSG_PEEK | libc::MSG_DONTWAIT;
        // SAFETY: `room` is at least `length` bytes long.
        let result = received(unsafe { libc::recv(entry.file, room.as_mut_ptr().cast(), length, flags) })?;
        if result > 0 {
            entry.peeked = result as usize;
            self.peeked.push(number);
        } else {
            self.ignore(number);
        }
        Some(result)
    }

    /// Performs a non-blocking read of the data that follows everything `look` has copied. Returns `None` if
    /// there is none.
    pub fn take(&mut self, number: u32, room: &mut [u8]) -> Option<i32> {
        self.discard_of(number);
        let entry = self.entry(number)?;
        // SAFETY: `room` is valid for its length.
        received(unsafe { libc::recv(entry.file, room.as_mut_ptr().cast(), room.len(), libc::MSG_DONTWAIT) })
    }

    /// Consumes all data that `look` has copied.
    pub fn discard(&mut self) {
        while let Some(number) = self.peeked.pop() {
            self.discard_of(number);
        }
    }

    fn discard_of(&mut self, number: u32) {
        let Some(entry) = self.entry(number) else { return };
        while entry.peeked > 0 {
            let flags = libc::MSG_TRUNC | libc::MSG_DONTWAIT;
            // SAFETY: with MSG_TRUNC, TCP discards the bytes without writing to the buffer.
            let result = unsafe { libc::recv(entry.file, null_mut(), entry.peeked, flags) };
            if result <= 0 {
                // The bytes must be in the kernel, since `look` copied them. If they cannot be discarded,
                // they would be read twice, so shut down the connection.
                // SAFETY: the call takes no pointers.
                unsafe { libc::shutdown(entry.file, libc::SHUT_RDWR) };
                entry.peeked = 0;
                return;
            }
            entry.peeked -= (result as usize).min(entry.peeked);
        }
    }

    fn entry(&mut self, number: u32) -> Option<&mut Entry> {
        self.entries.get_mut(number as usize)?.as_mut()
    }
}

/// Converts the result of `recv` to a byte count, 0 for end of stream, a negative errno, or `None` if no data
/// is available.
fn received(result: isize) -> Option<i32> {
    if result >= 0 {
        return Some(result as i32);
    }
    match Error::last_os_error().raw_os_error() {
        Some(libc::EAGAIN | libc::EINTR) | None => None,
        Some(code) => Some(-code),
    }
}

fn checked(result: libc::c_int) -> Result<libc::c_int> {
    if result < 0 {
        return Err(Error::last_os_error());
    }
    Ok(result)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;
    use std::net::{TcpListener, TcpStream};
    use std::os::unix::net::UnixStream;

    /// Returns the client and server ends of a new connection.
    fn pair() -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        (client, listener.accept().unwrap().0)
    }

    /// Waits until `Sockets::look` finds data.
    fn look(sockets: &mut Sockets, room: &mut [u8]) -> Vec<Piece> {
        let mut pieces = Vec::new();
        while pieces.is_empty() {
            let mut poll = libc::pollfd { fd: sockets.descriptor(), events: libc::POLLIN, revents: 0 };
            assert_eq!(unsafe { libc::poll(&mut poll, 1, 5000) }, 1, "data arrives");
            sockets.look(room, |piece| pieces.push(piece));
        }
        pieces
    }

    #[test]
    fn data_is_found_once() {
        let (mut client, accepted) = pair();
        let mut sockets = Sockets::new().unwrap();
        let number = sockets.add(accepted.as_raw_fd()).unwrap();
        sockets.watch(number).unwrap();
        let mut room = [0; 8192];
        client.write_all(b"one").unwrap();
        assert_eq!(look(&mut sockets, &mut room), [Piece { number, result: 3 }]);
        // The data is still in the kernel.
        let mut again = [0; 8];
        assert_eq!(accepted.peek(&mut again).unwrap(), 3);
        client.write_all(b"two").unwrap();
        sockets.discard();
        assert_eq!(look(&mut sockets, &mut room), [Piece { number, result: 3 }]);
        assert_eq!(&room[..3], b"two");
    }

    #[test]
    fn take_and_look_continue_after_the_data_that_was_found() {
        let (mut client, accepted) = pair();
        let mut sockets = Sockets::new().unwrap();
        let number = sockets.add(accepted.as_raw_fd()).unwrap();
        sockets.watch(number).unwrap();
        let mut room = [0; 8192];
        client.write_all(b"one").unwrap();
        look(&mut sockets, &mut room);
        assert_eq!(sockets.take(number, &mut room), None);
        client.write_all(b"two").unwrap();
        assert_eq!(look(&mut sockets, &mut room), [Piece { number, result: 3 }]);
        assert_eq!(&room[..3], b"two");
        client.write_all(b"three").unwrap();
        while accepted.peek(&mut [0; 16]).unwrap() < 8 {}
        assert_eq!(sockets.take(number, &mut room), Some(5));
        assert_eq!(&room[..5], b"three");
    }

    #[test]
    fn the_end_of_the_stream_and_an_error_are_found_once() {
        let (client, accepted) = pair();
        let (resetting_client, reset_connection) = pair();
        let mut sockets = Sockets::new().unwrap();
        let ended = sockets.add(accepted.as_raw_fd()).unwrap();
        sockets.watch(ended).unwrap();
        drop(client);
        let mut room = [0; 8192];
        assert_eq!(look(&mut sockets, &mut room), [Piece { number: ended, result: 0 }]);
        let reset = sockets.add(reset_connection.as_raw_fd()).unwrap();
        sockets.watch(reset).unwrap();
        let linger = libc::linger { l_onoff: 1, l_linger: 0 };
        let size = size_of::<libc::linger>() as libc::socklen_t;
        let option = (&raw const linger).cast();
        let file = resetting_client.as_raw_fd();
        unsafe { libc::setsockopt(file, libc::SOL_SOCKET, libc::SO_LINGER, option, size) };
        drop(resetting_client);
        assert_eq!(look(&mut sockets, &mut room), [Piece { number: reset, result: -libc::ECONNRESET }]);
        sockets.look(&mut room, |piece| panic!("{piece:?}"));
    }

    #[test]
    fn data_of_an_ignored_socket_is_found_when_it_is_watched_again() {
        let (mut client, accepted) = pair();
        let mut sockets = Sockets::new().unwrap();
        let number = sockets.add(accepted.as_raw_fd()).unwrap();
        client.write_all(b"early").unwrap();
        let mut room = [0; 8192];
        sockets.look(&mut room, |piece| panic!("{piece:?}"));
        sockets.watch(number).unwrap();
        sockets.watch(number).unwrap();
        assert_eq!(look(&mut sockets, &mut room), [Piece { number, result: 5 }]);
        sockets.ignore(number);
        sockets.discard();
        client.write_all(b"late").unwrap();
        sockets.look(&mut room, |piece| panic!("{piece:?}"));
        sockets.watch(number).unwrap();
        assert_eq!(look(&mut sockets, &mut room), [Piece { number, result: 4 }]);
    }

    #[test]
    fn other_code_can_read_a_removed_socket_and_its_number_is_used_again() {
        let (mut client, accepted) = pair();
        let (mut other, next) = pair();
        let mut sockets = Sockets::new().unwrap();
        let number = sockets.add(accepted.as_raw_fd()).unwrap();
        sockets.watch(number).unwrap();
        client.write_all(b"here").unwrap();
        let mut room = [0; 8192];
        look(&mut sockets, &mut room);
        sockets.remove(number);
        assert!(sockets.is_empty());
        client.write_all(b"there").unwrap();
        let mut rest = [0; 8];
        assert_eq!(std::io::Read::read(&mut &accepted, &mut rest).unwrap(), 5);
        assert_eq!(sockets.add(next.as_raw_fd()).unwrap(), number);
        other.write_all(b"untouched").unwrap();
        while next.peek(&mut [0; 16]).unwrap() < 9 {}
        // The second socket reuses the number of the removed first one. `discard` must not consume the second
        // socket's data on account of bytes that were peeked on the first.
        sockets.discard();
        assert_eq!(next.peek(&mut [0; 16]).unwrap(), 9);
    }

    #[test]
    fn the_next_look_finds_the_data_that_had_no_room() {
        let mut sockets = Sockets::new().unwrap();
        let pairs: Vec<_> = (0..3).map(|_| pair()).collect();
        for (client, accepted) in &pairs {
            let number = sockets.add(accepted.as_raw_fd()).unwrap();
            sockets.watch(number).unwrap();
            (&mut &*client).write_all(&[7; 5000]).unwrap();
            while accepted.peek(&mut [0; 8192]).unwrap() < 5000 {}
        }
        let mut room = [0; 12_000];
        let mut results = Vec::new();
        for _ in 0..3 {
            sockets.look(&mut room, |piece| results.push(piece.result));
            sockets.discard();
        }
        assert_eq!(results, [5000, 5000, 5000]);
    }

    #[test]
    fn only_tcp_sockets_can_be_added() {
        let (one, _other) = UnixStream::pair().unwrap();
        let error = Sockets::new().unwrap().add(one.as_raw_fd()).unwrap_err();
        assert_eq!(error.raw_os_error(), Some(libc::EPROTONOSUPPORT));
    }
}
