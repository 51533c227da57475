//! The parts of dqlited that Node.js cannot do, or cannot do fast enough. README.md lists them.
//!
//! The public modules export functions and classes to JavaScript: everything that is marked `#[napi]`. `build.mjs`
//! copies their comments into `addon.d.ts`, so these comments use the JavaScript names.

pub mod abstract_socket;
pub mod arena;
pub mod durable_writer;
pub mod file_lock;
pub mod free_memory;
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

/// The version of this addon. `index.js` refuses an addon whose version is not that of `package.json`.
#[napi]
pub fn version() -> &'static str {
    env!("CARGO_PKG_VERSION")
}

/// The reason why io_uring cannot be used on this machine, or null when it can. The function opens an io_uring to find out,
/// because the version of the kernel does not tell.
#[napi]
pub fn io_uring_obstacle() -> Option<String> {
    if uv::uv().is_none() {
        return Some("this process has no libuv".into());
    }
    ring::Ring::new(4).err().map(|error| error.to_string())
}

/// The checksum of the log: the same as `crc` in src/storage/disk/crc.ts, but faster. `previous` is the checksum of the bytes
/// before `bytes`, or 0.
#[napi]
pub fn crc(env: Env, #[napi(ts_arg_type = "Uint8Array")] bytes: Unknown, previous: u32) -> Result<u32> {
    let (data, length) = values::typed_array(env.raw(), bytes.raw(), sys::TypedarrayType::uint8_array)?;
    if length == 0 {
        return Ok(previous);
    }
    // SAFETY: JavaScript owns the bytes, and it does not run during this call.
    Ok(crc::crc(unsafe { std::slice::from_raw_parts(data, length) }, previous))
}

/// Tells V8 that JavaScript objects of the calling thread hold `changeBytes` more memory outside of the heap; a
/// negative number means less. V8 then collects garbage sooner. Use it for memory that V8 does not count itself, such
/// as SharedArrayBuffers.
#[napi]
pub fn adjust_external_memory(env: Env, change_bytes: f64) {
    let mut total = 0;
    // SAFETY: `total` is valid memory for the result.
    unsafe { sys::napi_adjust_external_memory(env.raw(), change_bytes as i64, &mut total) };
}
