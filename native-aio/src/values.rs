//! Conversions between JavaScript and Rust values.

use napi::bindgen_prelude::{Error, Result, Status};
use napi::sys;
use std::io;
use std::ptr::null_mut;

/// Returns a typed array's data pointer and element count. Fails if `value` is not a typed array of type
/// `wanted`.
pub fn typed_array(
    env: sys::napi_env,
    value: sys::napi_value,
    wanted: sys::napi_typedarray_type,
) -> Result<(*mut u8, usize)> {
    let (mut kind, mut length, mut data) = (0, 0usize, null_mut());
    // SAFETY: all output pointers are valid, and the function returns an error status for any other kind of
    // value.
    let status = unsafe {
        sys::napi_get_typedarray_info(env, value, &mut kind, &mut length, &mut data, null_mut(), null_mut())
    };
    if status != sys::Status::napi_ok || kind != wanted {
        return Err(Error::new(Status::InvalidArg, "expected a typed array of another type"));
    }
    Ok((data.cast(), length))
}

/// Converts an I/O error to a JavaScript exception.
pub fn io_error(error: io::Error) -> Error {
    Error::new(Status::GenericFailure, error.to_string())
}
