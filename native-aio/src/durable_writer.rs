//! The addon's `DurableWriter` class, which validates arguments and delegates to `writer.rs`.

use crate::request::Request;
use crate::values::{io_error, typed_array};
use crate::writer::{self, Callbacks, Slot, Writer, MAX_IN_FLIGHT};
use crate::zeroed_file::ZeroedFile;
use napi::bindgen_prelude::{Env, Error, JsValue, Result, Status, Unknown};
use napi::sys;
use napi_derive::napi;

/// The maximum number of bytes that Linux writes in one request. A count of this size also fits in the i32
/// that reports a write's result.
const MAX_WRITE_BYTES: usize = 0x7fff_f000;

/// JavaScript's `Number.MAX_SAFE_INTEGER`.
const MAX_POSITION: f64 = 9_007_199_254_740_991.0;

/// Returns the maximum number of writes that one `DurableWriter` can have in flight.
#[napi]
pub fn max_in_flight() -> u32 {
    MAX_IN_FLIGHT
}

/// Writes to files durably without blocking the event loop. It belongs to the thread that created it, which
/// may be the main thread or a worker.
#[napi]
pub struct DurableWriter {
    slot: Slot,
}

#[napi]
impl DurableWriter {
    /// Writes go through io_uring if `ioUring` is true, and through a background thread otherwise. The
    /// constructor throws if io_uring is requested but unavailable.
    ///
    /// When writes complete, the writer stores a (ticket, result) pair for each in `completions`, and then
    /// calls `onCompletions` once with the number of pairs. The result is the number of bytes written or a
    /// negative errno. `completions` must have at least 2 * maxInFlight() elements and must not be
    /// transferred.
    #[napi(constructor)]
    pub fn new(
        env: Env,
        io_uring: bool,
        #[napi(ts_arg_type = "(count: number) => void")] on_completions: Unknown,
        #[napi(ts_arg_type = "Int32Array")] completions: Unknown,
    ) -> Result<Self> {
        let (data, length) = typed_array(env.raw(), completions.raw(), sys::TypedarrayType::int32_array)?;
        if length < MAX_IN_FLIGHT as usize * 2 {
            return Err(Error::new(Status::InvalidArg, "completions is too short"));
        }
        let callbacks = Callbacks {
            on_completions: on_completions.raw(),
            completions: completions.raw(),
            completions_data: data.cast(),
        };
        // SAFETY: all values belong to this call.
        let slot = unsafe { Writer::open(env.raw(), io_uring, &callbacks) }.map_err(io_error)?;
        Ok(DurableWriter { slot })
    }

    /// Starts writing `source` to a file at `position`, and returns a ticket. The completion for this ticket
    /// is delivered once the data is durable. Until then, do not modify or transfer `source`, or close
    /// `descriptor`.
    ///
    /// Throws if maxInFlight() writes are already in flight. Once the kernel has rejected a submission, every
    /// call throws.
    ///
    /// `separateSync` applies only to io_uring, and submits the write and the fsync as two linked requests
    /// instead of one. Use it for direct writes to a device whose cache must be flushed. With a single
    /// request, the kernel cannot start the flush until the CPU that handled the device's interrupt is free.
    /// With linked requests, the data of a short write is not durable until the rest has been written.
    #[napi]
    pub fn write(
        &self,
        env: Env,
        descriptor: i32,
        #[napi(ts_arg_type = "Uint8Array")] source: Unknown,
        position: f64,
        separate_sync: bool,
    ) -> Result<u32> {
        let writer = self.slot.get();
        if writer.is_null() {
            return Err(Error::new(Status::Closing, "the writer is closed"));
        }
        let (bytes, length) = typed_array(env.raw(), source.raw(), sys::TypedarrayType::uint8_array)?;
        if length > MAX_WRITE_BYTES {
            return Err(Error::new(Status::InvalidArg, "the write is too large"));
        }
        if !(0.0..=MAX_POSITION).contains(&position) || position.fract() != 0.0 {
            return Err(Error::new(
                Status::InvalidArg,
                "the position must be an integer that is not negative",
            ));
        }
        let request = Request {
            ticket: 0,
            file: descriptor,
            bytes,
            length: length as u32,
            position: position as u64,
            separate_sync,
        };
        // SAFETY: the slot is set, so the writer is open, and `source` owns `bytes`.
        unsafe { (*writer).write(source.raw(), request) }.map_err(io_error)
    }

    /// Starts creating a zero-filled file of `sizeBytes`, which must be a multiple of 4096, and returns a
    /// ticket. The file is written as `temporaryName` and then renamed, so a file called `name` is always
    /// complete.
    ///
    /// The completion's result is a descriptor for direct writes, or a negative errno, in which case no file
    /// is left behind. The error is -EINVAL if the file system does not support direct I/O. Throws if the
    /// writer uses io_uring.
    #[napi]
    pub fn create_zeroed(
        &self,
        directory: String,
        temporary_name: String,
        name: String,
        size_bytes: f64,
    ) -> Result<u32> {
        let writer = self.slot.get();
        if writer.is_null() {
            return Err(Error::new(Status::Closing, "the writer is closed"));
        }
        let file = ZeroedFile { directory: directory.into(), temporary_name, name, size: size_bytes as u64 };
        // SAFETY: the writer is open, and JavaScript runs on its thread.
        unsafe { (*writer).create(file) }.map_err(io_error)
    }

    /// Call this if writes with `separateSync` have been in flight for suspiciously long, since the kernel
    /// may have no worker thread for their fsyncs. The writer cancels the fsyncs that have not started, and
    /// retries those writes in a way that needs no worker. Completions are delivered as usual.
    #[napi]
    pub fn take_back_syncs(&self) -> Result<()> {
        let writer = self.slot.get();
        if writer.is_null() {
            return Ok(());
        }
        // SAFETY: the writer is open, and JavaScript runs on its thread.
        unsafe { (*writer).take_back_syncs() }.map_err(io_error)
    }

    /// Waits for the writes in flight and frees all resources. `onCompletions` is not called again. This
    /// method is idempotent.
    #[napi]
    pub fn close(&self) {
        let writer = self.slot.get();
        if !writer.is_null() {
            // SAFETY: the writer is open, and JavaScript runs on its thread.
            unsafe { writer::close(writer) };
        }
    }
}

impl Drop for DurableWriter {
    fn drop(&mut self) {
        self.close();
    }
}
