//! Returns free memory to the operating system, which Node.js cannot do.

use napi::bindgen_prelude::Uint8Array;
use napi_derive::napi;

/// Returns memory that the C allocator retains after `free` to the operating system. This runs on a
/// background thread and may take a few hundred milliseconds, during which other threads block if they
/// allocate. Call it only when the process is idle.
#[napi]
pub fn release_free_memory() {
    #[cfg(target_env = "gnu")]
    // If the thread cannot be spawned, the memory is left for the next call.
    let _ = std::thread::Builder::new().name("dqlited-memory".into()).spawn(|| {
        // SAFETY: the call has no preconditions.
        unsafe { libc::malloc_trim(0) }
    });
}

/// Returns a buffer's memory to the operating system now, although other threads may still hold
/// references that keep V8 from freeing it. The buffer stays valid, but its contents are lost.
#[napi]
pub fn discard_memory(bytes: Uint8Array) {
    // SAFETY: the call has no preconditions.
    let page = unsafe { libc::sysconf(libc::_SC_PAGESIZE) } as usize;
    let address = bytes.as_ptr() as usize;
    let (start, end) = (address.div_ceil(page) * page, (address + bytes.len()) / page * page);
    if start < end {
        // SAFETY: the range lies within the buffer, and stays mapped. A failure only leaves it resident.
        unsafe { libc::madvise(start as *mut libc::c_void, end - start, libc::MADV_DONTNEED) };
    }
}

/// Makes the C allocator return blocks of at least `bytes` to the operating system when they are freed.
/// By default, glibc raises its thresholds as large blocks come and go, until each thread's arena may
/// retain 64 MiB that even `releaseFreeMemory` cannot release.
#[napi]
pub fn limit_retained_memory(bytes: i32) {
    #[cfg(target_env = "gnu")]
    for threshold in [libc::M_MMAP_THRESHOLD, libc::M_TRIM_THRESHOLD] {
        // SAFETY: the call has no preconditions.
        unsafe { libc::mallopt(threshold, bytes) };
    }
    #[cfg(not(target_env = "gnu"))]
    let _ = bytes;
}
