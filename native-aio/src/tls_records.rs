//! Drives OpenSSL directly for a Node.js TLS connection, avoiding the per-record calls into JavaScript.
//!
//! Node.js still owns the connection. It performs the handshake, completes writes that would block, and
//! closes the connection. Both sides use OpenSSL's two ciphertext buffers, `rbio` and `wbio`. Node.js removes
//! bytes from `wbio` only after the kernel has accepted them, so an empty `wbio` means that no write is in
//! flight.
//!
//! TLS 1.2 is left to Node.js, because it allows a client to renegotiate at any time.

use crate::openssl::{openssl, Connection, OpenSsl, Ssl, ERROR_WANT_READ, ERROR_ZERO_RETURN};
use crate::values::typed_array;
use napi::bindgen_prelude::{Env, Error, JsValue, Result, Status, Unknown};
use napi::sys;
use napi_derive::napi;
use std::cell::RefCell;
use std::ffi::{c_int, CStr};

/// The largest write that `send` handles. Larger writes are left to Node.js, so that the staging buffer
/// `OUTGOING` stays small.
const MAX_SEND_BYTES: usize = 64 * 1024;

thread_local! {
    /// The staging buffer for ciphertext on its way from OpenSSL to the kernel.
    static OUTGOING: RefCell<Vec<u8>> = RefCell::default();
}

/// Starts tracking new TLS connections, so that `TlsRecords` can find them. Returns false if this Node.js
/// does not export OpenSSL 3.
#[napi]
pub fn watch_tls_connections() -> bool {
    openssl().is_some()
}

/// Encrypts and decrypts the records of one accepted TLS connection on this thread, using the OpenSSL in
/// Node.js.
#[napi]
pub struct TlsRecords {
    openssl: &'static OpenSsl,
    /// The OpenSSL connection, or `None` once `close` has been called.
    connection: Option<Connection>,
    file: c_int,
    has_ended: bool,
}

#[napi]
impl TlsRecords {
    /// `finished` is the result of `getFinished` on a `TLSSocket` that has completed its handshake, and
    /// `descriptor` is that socket's descriptor. Throws if the connection is unknown or does not use TLS 1.3.
    #[napi(constructor)]
    pub fn new(
        env: Env,
        #[napi(ts_arg_type = "Uint8Array")] finished: Unknown,
        descriptor: i32,
    ) -> Result<Self> {
        // SAFETY: the bytes are used only during this call.
        let finished = unsafe { bytes_of(&env, &finished)? };
        let found = openssl().and_then(|openssl| Some((openssl, openssl.claim(finished)?)));
        let (openssl, connection) = found.ok_or_else(|| Error::from_reason("no such TLS connection"))?;
        Ok(TlsRecords { openssl, connection: Some(connection), file: descriptor, has_ended: false })
    }

    /// Feeds in the ciphertext in `source` from `start` to `end`, and decrypts all complete records into
    /// `target`, which must not overlap `source`. Returns the number of decrypted bytes. If they fill
    /// `target`, call again with no new input. Throws on a fatal TLS error.
    #[napi]
    pub fn decrypt(
        &mut self,
        env: Env,
        #[napi(ts_arg_type = "Uint8Array")] source: Unknown,
        start: u32,
        end: u32,
        #[napi(ts_arg_type = "Uint8Array")] target: Unknown,
    ) -> Result<u32> {
        let Some(ssl) = self.ssl().filter(|_| !self.has_ended) else { return Ok(0) };
        // SAFETY: the bytes are used only during this call.
        let (source, target) = unsafe { (bytes_of(&env, &source)?, bytes_of(&env, &target)?) };
        let encrypted = source
            .get(start as usize..end as usize)
            .ok_or_else(|| Error::new(Status::InvalidArg, "start or end is outside of source"))?;
        let openssl = self.openssl;
        // SAFETY: the connection is alive, and OpenSSL is given the lengths of the slices.
        unsafe {
            let was_idle = self.is_idle(ssl);
            if !encrypted.is_empty() {
                (openssl.bio_write)((openssl.get_rbio)(ssl), encrypted.as_ptr(), length_of(encrypted));
            }
            // Clear stale errors, which `get_error` would attribute to this connection.
            if (openssl.peek_error)() != 0 {
                (openssl.clear_errors)();
            }
            let mut count = 0;
            while count < target.len() {
                let room = &mut target[count..];
                let result = (openssl.read)(ssl, room.as_mut_ptr(), length_of(room));
                if result > 0 {
                    count += result as usize;
                    continue;
                }
                match (openssl.get_error)(ssl, result) {
                    ERROR_WANT_READ => {}
                    ERROR_ZERO_RETURN => self.has_ended = true,
                    _ => return Err(self.give_up(ssl, was_idle)),
                }
                break;
            }
            Ok(count as u32)
        }
    }

    /// Returns true if `decrypt` has received the close_notify alert.
    #[napi]
    pub fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// Encrypts and sends bytes without blocking. Returns the number of encrypted bytes that the kernel did
    /// not accept. These are sent with the next write by Node.js, which may be empty.
    ///
    /// Returns -1 and does nothing if Node.js must perform the write: the data exceeds 64 KiB, earlier data
    /// is still pending, or the connection has ended.
    #[napi]
    pub fn send(&self, env: Env, #[napi(ts_arg_type = "Uint8Array")] bytes: Unknown) -> Result<i32> {
        // SAFETY: the bytes are used only during this call.
        let bytes = unsafe { bytes_of(&env, &bytes)? };
        let Some(ssl) = self.ssl().filter(|_| bytes.len() <= MAX_SEND_BYTES) else { return Ok(-1) };
        // SAFETY: the connection is alive, and OpenSSL is given the length of the slice.
        unsafe {
            if !self.is_idle(ssl) {
                return Ok(-1);
            }
            // There are no partial writes, because `wbio` is a memory buffer that grows as needed.
            if (self.openssl.write)(ssl, bytes.as_ptr(), length_of(bytes)) <= 0 {
                (self.openssl.clear_errors)();
                return Ok(-1);
            }
            Ok(self.flush(ssl) as i32)
        }
    }

    /// Call this before closing the descriptor. Afterwards, `decrypt` returns 0 and `send` returns -1.
    #[napi]
    pub fn close(&mut self) {
        self.connection = None;
    }

    fn ssl(&self) -> Option<*mut Ssl> {
        Some(self.connection.as_ref()?.get()).filter(|ssl| !ssl.is_null())
    }

    /// Returns true if no ciphertext is waiting to be sent.
    unsafe fn is_idle(&self, ssl: *mut Ssl) -> bool {
        unsafe { (self.openssl.bio_pending)((self.openssl.get_wbio)(ssl)) == 0 }
    }

    /// Sends the contents of `wbio`, and returns the number of bytes that remain. Node.js must not be writing
    /// any of them.
    unsafe fn flush(&self, ssl: *mut Ssl) -> usize {
        let openssl = self.openssl;
        OUTGOING.with_borrow_mut(|outgoing| unsafe {
            let wbio = (openssl.get_wbio)(ssl);
            let pending = (openssl.bio_pending)(wbio);
            if outgoing.len() < pending {
                outgoing.resize(pending, 0);
            }
            let count = (openssl.bio_read)(wbio, outgoing.as_mut_ptr(), pending as c_int).max(0) as usize;
            let flags = libc::MSG_DONTWAIT | libc::MSG_NOSIGNAL;
            // On error, leave all bytes in `wbio`. Node.js will hit the same error and report it.
            let sent = libc::send(self.file, outgoing.as_ptr().cast(), count, flags).max(0) as usize;
            let rest = &outgoing[sent..count];
            if !rest.is_empty() {
                (openssl.bio_write)(wbio, rest.as_ptr(), length_of(rest));
            }
            rest.len()
        })
    }

    /// Handles a fatal error: sends OpenSSL's alert, unless other data is queued ahead of it, and returns the
    /// error.
    unsafe fn give_up(&mut self, ssl: *mut Ssl, was_idle: bool) -> Error {
        self.close();
        unsafe {
            let reason = (self.openssl.reason_of)((self.openssl.peek_error)());
            (self.openssl.clear_errors)();
            if was_idle {
                self.flush(ssl);
            }
            let reason = if reason.is_null() { c"TLS has failed" } else { CStr::from_ptr(reason) };
            Error::from_reason(reason.to_string_lossy())
        }
    }
}

/// # Safety
/// JavaScript must not run while the result is in use.
unsafe fn bytes_of<'a>(env: &Env, array: &Unknown) -> Result<&'a mut [u8]> {
    let (data, length) = typed_array(env.raw(), array.raw(), sys::TypedarrayType::uint8_array)?;
    if length == 0 {
        return Ok(&mut []);
    }
    Ok(unsafe { std::slice::from_raw_parts_mut(data, length) })
}

fn length_of(bytes: &[u8]) -> c_int {
    bytes.len().try_into().unwrap_or(c_int::MAX)
}
