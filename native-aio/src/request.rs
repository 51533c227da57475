//! The request and completion types for durable writes, shared by `ring.rs` and `writer_thread.rs`.

use std::io;
use std::os::fd::RawFd;

/// One durable write. The caller must not modify the bytes until the write has completed.
#[derive(Clone, Copy)]
pub struct Request {
    /// Identifies the request in its completion.
    pub ticket: u32,
    pub file: RawFd,
    pub bytes: *const u8,
    pub length: u32,
    pub position: u64,
    /// Makes the io_uring backend submit the write and the fsync as two linked requests, instead of one
    /// request that does both. The thread backend ignores this field.
    pub separate_sync: bool,
}

// SAFETY: the other thread only reads the bytes, and the caller keeps them alive until the write completes.
unsafe impl Send for Request {}

pub struct Completion {
    pub ticket: u32,
    /// The number of bytes written, or a negative errno.
    pub result: i32,
}

/// Performs a blocking, durable write on the calling thread. Returns the number of bytes written, or a
/// negative errno.
///
/// # Safety
/// `request` must point to valid memory.
pub unsafe fn write_durably(request: &Request) -> i32 {
    let vector =
        libc::iovec { iov_base: request.bytes as *mut libc::c_void, iov_len: request.length as usize };
    loop {
        // SAFETY: the caller guarantees that the bytes are valid.
        let written = unsafe {
            libc::pwritev2(request.file, &vector, 1, request.position as libc::off_t, libc::RWF_DSYNC)
        };
        if written >= 0 {
            return written as i32;
        }
        let error = io::Error::last_os_error().raw_os_error().unwrap_or(libc::EIO);
        if error != libc::EINTR {
            return -error;
        }
    }
}
