//! Messages on Unix sockets that carry a descriptor or the sender's credentials. The extension and the
//! supervisor share this file.

use std::ffi::c_int;
use std::io;
use std::mem::zeroed;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd};

/// The room for one control message, whose header requires this alignment.
type Control = [u64; 4];

fn header<T>(data: &mut libc::iovec, control: &mut Control) -> libc::msghdr {
    const { assert!(size_of::<libc::cmsghdr>() + size_of::<T>() <= size_of::<Control>()) };
    // SAFETY: all fields are integers or pointers, for which zero is valid.
    let mut header: libc::msghdr = unsafe { zeroed() };
    header.msg_iov = data;
    header.msg_iovlen = 1;
    header.msg_control = control.as_mut_ptr().cast();
    // There is no room for a second `T`, so the kernel closes any descriptors that we did not ask for.
    // SAFETY: the function only computes a size.
    header.msg_controllen = unsafe { libc::CMSG_LEN(size_of::<T>() as u32) } as _;
    header
}

fn uninterrupted(mut call: impl FnMut() -> isize) -> io::Result<usize> {
    loop {
        match usize::try_from(call()).map_err(|_| io::Error::last_os_error()) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            result => return result,
        }
    }
}

/// Sends one byte, along with `descriptor` if there is one.
pub fn send_descriptor(socket: impl AsFd, descriptor: Option<BorrowedFd>) -> io::Result<()> {
    let (mut byte, mut control) = (0u8, Control::default());
    let mut data = libc::iovec { iov_base: (&raw mut byte).cast(), iov_len: 1 };
    let mut header = header::<c_int>(&mut data, &mut control);
    // SAFETY: the header points to buffers that outlive the call, and has room for one descriptor.
    unsafe {
        if let Some(descriptor) = descriptor {
            let message = libc::CMSG_FIRSTHDR(&header);
            (*message).cmsg_level = libc::SOL_SOCKET;
            (*message).cmsg_type = libc::SCM_RIGHTS;
            (*message).cmsg_len = header.msg_controllen as _;
            libc::CMSG_DATA(message).cast::<c_int>().write_unaligned(descriptor.as_raw_fd());
        } else {
            header.msg_controllen = 0;
        }
        uninterrupted(|| libc::sendmsg(socket.as_fd().as_raw_fd(), &header, libc::MSG_NOSIGNAL)).map(drop)
    }
}

/// The counterpart of `send_descriptor`. Also returns `None` if the peer has closed the socket.
pub fn receive_descriptor(socket: impl AsFd) -> io::Result<Option<OwnedFd>> {
    // SAFETY: SCM_RIGHTS carries a new descriptor, which has no other owner.
    unsafe { Ok(receive(socket, &mut [0], libc::SCM_RIGHTS)?.1.map(|number| OwnedFd::from_raw_fd(number))) }
}

/// Returns the length of the next message, and its control message of the given kind.
///
/// # Safety
/// `T` must be the payload of that kind.
pub unsafe fn receive<T>(
    socket: impl AsFd,
    target: &mut [u8],
    kind: c_int,
) -> io::Result<(usize, Option<T>)> {
    let mut control = Control::default();
    let mut data = libc::iovec { iov_base: target.as_mut_ptr().cast(), iov_len: target.len() };
    let mut header = header::<T>(&mut data, &mut control);
    let socket = socket.as_fd().as_raw_fd();
    let length = uninterrupted(|| libc::recvmsg(socket, &mut header, libc::MSG_CMSG_CLOEXEC))?;
    let message = libc::CMSG_FIRSTHDR(&header);
    let is_wanted = !message.is_null() && (*message).cmsg_type == kind;
    Ok((length, is_wanted.then(|| libc::CMSG_DATA(message).cast::<T>().read_unaligned())))
}
