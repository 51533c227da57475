//! Native code for the things that Node.js cannot do, or cannot do fast enough. README.md lists them.
//!
//! The public modules export everything marked `#[napi]` to JavaScript. `build.mjs` copies the doc comments
//! of those items into `addon.d.ts`, so they use the JavaScript names.

pub mod abstract_socket;
pub mod arena;
pub mod datagram;
pub mod durable_writer;
pub mod file_lock;
pub mod free_memory;
pub mod lookup;
pub mod signals;
pub mod socket_reader;
pub mod tls_records;

mod callback;
mod crc;
mod openssl;
mod request;
mod ring;
mod sockets;
mod symbol;
#[cfg(test)]
mod testing;
mod uv;
mod values;
mod writer;
mod writer_thread;
mod zeroed_file;

use napi::bindgen_prelude::{Env, JsValue, Result, Unknown};
use napi::sys;
use napi_derive::napi;

/// Returns the addon's version. `index.js` rejects an addon whose version differs from that in
/// `package.json`.
#[napi]
pub fn version() -> &'static str {
    env!("CARGO_PKG_VERSION")
}

/// Ends the process from any thread, without running exit handlers or waiting for other threads.
#[napi]
pub fn exit_at_once(status: i32) {
    // SAFETY: `_exit` has no preconditions.
    unsafe { libc::_exit(status) }
}

/// Returns the reason why io_uring is unusable on this machine, or null if it works. This actually opens a
/// ring, because the kernel version alone is not conclusive.
#[napi]
pub fn io_uring_obstacle() -> Option<String> {
    if uv::uv().is_none() {
        return Some("this process has no libuv".into());
    }
    ring::Ring::new(4).err().map(|error| error.to_string())
}

/// Computes the log checksum, like `crc` in src/storage/disk/crc.ts but faster. `previous` is the checksum of
/// the preceding data, or 0.
#[napi]
pub fn crc(env: Env, #[napi(ts_arg_type = "Uint8Array")] bytes: Unknown, previous: u32) -> Result<u32> {
    let (data, length) = values::typed_array(env.raw(), bytes.raw(), sys::TypedarrayType::uint8_array)?;
    if length == 0 {
        return Ok(previous);
    }
    // SAFETY: JavaScript owns the bytes, and cannot run during this call.
    Ok(crc::crc(unsafe { std::slice::from_raw_parts(data, length) }, previous))
}

/// Reports to V8 that the off-heap memory held by the calling thread's objects has changed by `changeBytes`,
/// which may be negative. More external memory makes V8 collect garbage sooner. Use this for memory that V8
/// does not track itself, such as SharedArrayBuffers.
#[napi]
pub fn adjust_external_memory(env: Env, change_bytes: f64) {
    let mut total = 0;
    // SAFETY: `total` is a valid output location.
    unsafe { sys::napi_adjust_external_memory(env.raw(), change_bytes as i64, &mut total) };
}
