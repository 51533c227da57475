//! Integrates `sockets.rs` with the Node.js event loop. JavaScript gets one callback for all readable
//! sockets. The event loop is kept alive while the reader has sockets.

use crate::callback::{reference, Callback};
use crate::sockets::{Sockets, MAX_READY};
use crate::uv::{self, uv};
use crate::values::{io_error, typed_array};
use napi::bindgen_prelude::{Env, Error, JsValue, Result, Status, Unknown};
use napi::sys;
use napi_derive::napi;
use std::cell::Cell;
use std::ffi::{c_int, c_void};
use std::io;
use std::ptr::null_mut;
use std::rc::Rc;

/// Reads many TCP sockets on the creating thread's event loop, with a single JavaScript callback for all
/// sockets that have new data.
///
/// The data is not consumed from the kernel until that callback returns. If JavaScript responds during the
/// callback, the TCP acknowledgement piggybacks on the response, which saves a packet.
#[napi]
pub struct SocketReader {
    slot: Slot,
}

#[napi]
impl SocketReader {
    /// When sockets have new data, the reader copies it consecutively into `bytes`, and stores a (socket
    /// number, result) pair for each in `pieces`. It then calls `onReadable` with the number of pairs. The
    /// result is a byte count, 0 for end of stream, or a negative errno. After end of stream or an error, the
    /// socket delivers no more data.
    ///
    /// `bytes` is valid until `onReadable` returns. `pieces` must have at least 128 elements. Neither may be
    /// transferred.
    #[napi(constructor)]
    pub fn new(
        env: Env,
        #[napi(ts_arg_type = "(count: number) => void")] on_readable: Unknown,
        #[napi(ts_arg_type = "Uint8Array")] bytes: Unknown,
        #[napi(ts_arg_type = "Int32Array")] pieces: Unknown,
    ) -> Result<Self> {
        let (pairs, pairs_length) = typed_array(env.raw(), pieces.raw(), sys::TypedarrayType::int32_array)?;
        if pairs_length < MAX_READY * 2 {
            return Err(Error::new(Status::InvalidArg, "pieces is too short"));
        }
        let (data, length) = typed_array(env.raw(), bytes.raw(), sys::TypedarrayType::uint8_array)?;
        let values = Values { on_readable: on_readable.raw(), bytes: bytes.raw(), pieces: pieces.raw() };
        let memory = Memory { bytes: data, bytes_length: length, pieces: pairs.cast() };
        // SAFETY: all values belong to this call.
        let slot = unsafe { Reader::open(env.raw(), &values, memory) }.map_err(io_error)?;
        Ok(SocketReader { slot })
    }

    /// Adds a socket and returns its number. Reading begins with `start`. Until `remove`, the socket must
    /// stay open and nothing else may read from it. Throws if it is not a TCP socket.
    #[napi]
    pub fn add(&self, descriptor: i32) -> Result<u32> {
        self.with(|reader| {
            let number = reader.sockets.add(descriptor)?;
            reader.keep_loop_alive();
            Ok(number)
        })
    }

    /// Starts reading a socket, or resumes after `stop`.
    #[napi]
    pub fn start(&self, number: u32) -> Result<()> {
        self.with(|reader| reader.sockets.watch(number))
    }

    /// Stops reading a socket until `start` is called.
    #[napi]
    pub fn stop(&self, number: u32) -> Result<()> {
        self.with(|reader| {
            reader.sockets.ignore(number);
            Ok(())
        })
    }

    /// Performs a non-blocking read of the data that follows everything delivered to `onReadable`. Returns
    /// the number of bytes stored in `target`, 0 for end of stream, a negative errno, or null if no data is
    /// available.
    #[napi]
    pub fn take(
        &self,
        env: Env,
        number: u32,
        #[napi(ts_arg_type = "Uint8Array")] target: Unknown,
    ) -> Result<Option<i32>> {
        let (data, length) = typed_array(env.raw(), target.raw(), sys::TypedarrayType::uint8_array)?;
        // SAFETY: JavaScript owns the memory, and cannot run during this call.
        let room = unsafe { std::slice::from_raw_parts_mut(data, length) };
        self.with(|reader| Ok(reader.sockets.take(number, room)))
    }

    /// Removes a socket, which other code may then read or close. Data already delivered to `onReadable` is
    /// not read again.
    #[napi]
    pub fn remove(&self, number: u32) -> Result<()> {
        self.with(|reader| {
            reader.sockets.remove(number);
            reader.keep_loop_alive();
            Ok(())
        })
    }

    fn with<T>(&self, act: impl FnOnce(&mut Reader) -> io::Result<T>) -> Result<T> {
        let reader = self.slot.get();
        if reader.is_null() {
            return Err(Error::new(Status::Closing, "the reader is closed"));
        }
        // SAFETY: the reader is open, JavaScript runs on its thread, and `act` does not call JavaScript.
        act(unsafe { &mut *reader }).map_err(io_error)
    }
}

impl Drop for SocketReader {
    fn drop(&mut self) {
        let reader = self.slot.get();
        if !reader.is_null() {
            // SAFETY: the reader is open, and JavaScript objects are finalized on their own thread.
            unsafe { close(reader) };
        }
    }
}

/// Points to the reader while it is open. Null once JavaScript has dropped the reader or its thread has
/// exited.
type Slot = Rc<Cell<*mut Reader>>;

struct Reader {
    sockets: Sockets,
    env: sys::napi_env,
    handle: *mut uv::Handle,
    on_readable: Callback,
    memory: Memory,
    references: [sys::napi_ref; 2],
    hook: sys::napi_async_cleanup_hook_handle,
    slot: Slot,
}

/// The backing memory of the typed arrays `bytes` and `pieces`.
#[derive(Clone, Copy)]
struct Memory {
    bytes: *mut u8,
    bytes_length: usize,
    /// Points to an array of at least 2 * MAX_READY elements: a (socket number, result) pair for each socket
    /// that one call can read.
    pieces: *mut i32,
}

/// The constructor's JavaScript arguments.
struct Values {
    on_readable: sys::napi_value,
    bytes: sys::napi_value,
    pieces: sys::napi_value,
}

impl Reader {
    /// # Safety
    /// `env` and `values` must belong to the current call from JavaScript, and `memory` must be the backing
    /// memory of `values`.
    unsafe fn open(env: sys::napi_env, values: &Values, memory: Memory) -> io::Result<Slot> {
        let uv = uv().ok_or_else(|| io::Error::other("this process has no libuv"))?;
        let sockets = Sockets::new()?;
        unsafe {
            let mut event_loop = null_mut();
            sys::napi_get_uv_event_loop(env, &mut event_loop);
            let handle = libc::calloc(1, (uv.handle_size)(uv::HANDLE_POLL));
            let status = (uv.poll_init)(event_loop.cast(), handle, sockets.descriptor());
            if status != 0 {
                libc::free(handle);
                return Err(io::Error::from_raw_os_error(-status));
            }
            (uv.poll_start)(handle, uv::READABLE, on_poll);
            (uv.unreference)(handle);
            let slot: Slot = Rc::new(Cell::new(null_mut()));
            let reader = Box::into_raw(Box::new(Reader {
                sockets,
                env,
                handle,
                on_readable: Callback::new(env, values.on_readable),
                memory,
                references: [reference(env, values.bytes), reference(env, values.pieces)],
                hook: null_mut(),
                slot: Rc::clone(&slot),
            }));
            (uv.handle_set_data)(handle, reader.cast());
            sys::napi_add_async_cleanup_hook(
                env,
                Some(on_environment_end),
                reader.cast(),
                &mut (*reader).hook,
            );
            slot.set(reader);
            Ok(slot)
        }
    }

    /// Keeps the event loop alive as long as the reader has sockets. Call this after adding or removing one.
    fn keep_loop_alive(&self) {
        let Some(uv) = uv() else { return };
        // SAFETY: the handle is open while the reader is open.
        unsafe {
            if self.sockets.is_empty() {
                (uv.unreference)(self.handle);
            } else {
                (uv.reference)(self.handle);
            }
        }
    }

    /// Copies new data into the JavaScript buffers, and returns the number of pairs in `pieces`.
    fn look(&mut self) -> u32 {
        let Memory { bytes, bytes_length, pieces } = self.memory;
        let mut count = 0;
        // SAFETY: `references` keep the memory alive, and JavaScript cannot run during this call.
        let room = unsafe { std::slice::from_raw_parts_mut(bytes, bytes_length) };
        self.sockets.look(room, |piece| {
            // SAFETY: there is room for MAX_READY pairs, which is the most that `Sockets::look` reports.
            unsafe {
                *pieces.add(count * 2) = piece.number as i32;
                *pieces.add(count * 2 + 1) = piece.result;
            }
            count += 1;
        });
        debug_assert!(count <= MAX_READY);
        count as u32
    }
}

extern "C" fn on_poll(handle: *mut uv::Handle, _status: c_int, _events: c_int) {
    let Some(uv) = uv() else { return };
    // SAFETY: libuv calls this on the reader's thread while its handle is open. JavaScript may close the
    // reader during the callback, but the slot outlives it and shows whether the reader is still usable.
    unsafe {
        let reader: *mut Reader = (uv.handle_get_data)(handle).cast();
        let slot = Rc::clone(&(*reader).slot);
        if slot.get().is_null() {
            return;
        }
        let on_readable = (*reader).on_readable;
        let count = (*reader).look();
        if count == 0 {
            return;
        }
        on_readable.call(count);
        if !slot.get().is_null() {
            (*reader).sockets.discard();
        }
    }
}

/// # Safety
/// `reader` must be open, and this must run on its thread.
unsafe fn close(reader: *mut Reader) {
    let Some(uv) = uv() else { return };
    unsafe {
        (*reader).slot.set(null_mut());
        (*reader).sockets.discard();
        (*reader).on_readable.release();
        for reference in (*reader).references {
            sys::napi_delete_reference((*reader).env, reference);
        }
        (uv.poll_stop)((*reader).handle);
        (uv.close)((*reader).handle, on_closed);
    }
}

extern "C" fn on_closed(handle: *mut uv::Handle) {
    let Some(uv) = uv() else { return };
    // SAFETY: the handle is closed, and nothing else refers to the reader.
    unsafe {
        let reader = Box::from_raw((uv.handle_get_data)(handle).cast::<Reader>());
        libc::free(handle);
        sys::napi_remove_async_cleanup_hook(reader.hook);
    }
}

/// Called by Node.js if the reader still exists when its worker or the process exits.
extern "C" fn on_environment_end(_hook: sys::napi_async_cleanup_hook_handle, reader: *mut c_void) {
    let reader: *mut Reader = reader.cast();
    // SAFETY: the hook is removed when the reader is freed, so the reader still exists.
    unsafe {
        if !(*reader).slot.get().is_null() {
            close(reader);
        }
    }
}
