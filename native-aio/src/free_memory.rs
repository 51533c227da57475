//! Returns free memory to the operating system, which Node.js cannot do.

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
