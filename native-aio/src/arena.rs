//! Page-aligned memory for direct I/O, allocated outside the JavaScript heap.

use crate::values::io_error;
use napi::bindgen_prelude::{Env, Error, Result, Status, Unknown};
use napi::sys;
use napi_derive::napi;
use std::ffi::c_void;
use std::io;
use std::ptr::null_mut;

/// Allocates `sizeBytes` of zeroed, page-aligned memory, which is freed when the ArrayBuffer is garbage
/// collected.
///
/// Node.js never transfers such an ArrayBuffer to another thread. Do not call `markAsUntransferable` on it,
/// or Node.js 24 and 26 abort when the thread exits.
#[napi(ts_return_type = "ArrayBuffer")]
pub fn allocate_arena(env: Env, size_bytes: u32) -> Result<Unknown<'static>> {
    let arena = Box::new(Arena::new(size_bytes as usize).map_err(io_error)?);
    let (address, size) = (arena.address(), arena.size());
    let mut value = null_mut();
    // SAFETY: the memory lives until Node.js collects the buffer and calls `release_arena`.
    let status = unsafe {
        sys::napi_create_external_arraybuffer(
            env.raw(),
            address.cast(),
            size,
            Some(release_arena),
            Box::into_raw(arena).cast(),
            &mut value,
        )
    };
    if status != sys::Status::napi_ok {
        // The ArrayBuffer could not be created, and Node.js may or may not call `release_arena` in that case.
        // Leak the memory rather than risk a double free.
        return Err(Error::new(Status::GenericFailure, "this runtime does not support external memory"));
    }
    // SAFETY: `value` was created above, in this environment.
    Ok(unsafe { Unknown::from_raw_unchecked(env.raw(), value) })
}

extern "C" fn release_arena(_env: sys::napi_env, _data: *mut c_void, arena: *mut c_void) {
    // SAFETY: `allocate_arena` created this box, and Node.js calls this function only once.
    drop(unsafe { Box::from_raw(arena.cast::<Arena>()) });
}

pub struct Arena {
    address: *mut u8,
    size: usize,
}

impl Arena {
    /// Allocates zeroed, page-aligned memory that child processes do not inherit. If they did, a fork would
    /// make the pages copy-on-write, and the kernel could replace a page with a copy while it is being
    /// written to disk.
    pub fn new(size: usize) -> io::Result<Self> {
        // SAFETY: this is a new private mapping, and nothing else refers to it.
        let address = unsafe {
            libc::mmap(
                std::ptr::null_mut(),
                size,
                libc::PROT_READ | libc::PROT_WRITE,
                libc::MAP_PRIVATE | libc::MAP_ANONYMOUS,
                -1,
                0,
            )
        };
        if address == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        // SAFETY: the mapping was created above. This is only advice, so a failure is harmless.
        unsafe { libc::madvise(address, size, libc::MADV_DONTFORK) };
        Ok(Arena { address: address.cast(), size })
    }

    pub fn address(&self) -> *mut u8 {
        self.address
    }

    pub fn size(&self) -> usize {
        self.size
    }

    /// Returns the contents. Do not call this on an arena that JavaScript or the kernel writes to.
    pub fn bytes(&self) -> &[u8] {
        // SAFETY: this arena owns the mapping, which is `size` bytes long.
        unsafe { std::slice::from_raw_parts(self.address, self.size) }
    }

    #[cfg(test)]
    pub fn fill(&self, byte: u8) {
        // SAFETY: this arena owns the mapping, which is `size` bytes long.
        unsafe { std::ptr::write_bytes(self.address, byte, self.size) };
    }
}

impl Drop for Arena {
    fn drop(&mut self) {
        // SAFETY: `new` created this mapping, and it is unmapped only here.
        unsafe { libc::munmap(self.address.cast(), self.size) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_page_aligned_and_zero() {
        let arena = Arena::new(12288).unwrap();
        assert_eq!(arena.address() as usize % 4096, 0);
        let bytes = unsafe { std::slice::from_raw_parts(arena.address(), arena.size()) };
        assert!(bytes.iter().all(|&byte| byte == 0));
    }
}
