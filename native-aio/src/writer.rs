//! Integrates the io_uring backend (`ring.rs`) and the thread backend (`writer_thread.rs`) with the Node.js
//! event loop.
//!
//! JavaScript gets one callback for each batch of completed writes. While writes are in flight, the event
//! loop and their buffers are kept alive.

use crate::callback::{reference, Callback};
use crate::request::{Completion, Request};
use crate::ring::Ring;
use crate::uv::{self, uv, AsyncHandle, Uv};
use crate::writer_thread::{Job, WriterThread};
use crate::zeroed_file::ZeroedFile;
use napi::sys;
use std::cell::Cell;
use std::ffi::{c_int, c_void};
use std::io;
use std::ptr::null_mut;
use std::rc::Rc;

/// The maximum number of writes in flight. The log needs only one per file.
pub const MAX_IN_FLIGHT: u32 = 128;

enum Backend {
    Ring(Box<Ring>),
    Thread(WriterThread),
}

/// Points to the writer while it is open. Null once JavaScript has closed the writer or its thread has
/// exited.
pub type Slot = Rc<Cell<*mut Writer>>;

pub struct Writer {
    env: sys::napi_env,
    backend: Backend,
    handle: *mut uv::Handle,
    on_completions: Callback,
    /// The backing memory of the JavaScript Int32Array that receives (ticket, result) pairs.
    completions: *mut i32,
    completions_reference: sys::napi_ref,
    /// For each ticket, the reference that keeps its write's buffer alive, or null if there is none.
    pinned: Vec<sys::napi_ref>,
    free_tickets: Vec<u32>,
    hook: sys::napi_async_cleanup_hook_handle,
    slot: Slot,
}

/// The JavaScript values that a writer needs.
pub struct Callbacks {
    pub on_completions: sys::napi_value,
    pub completions: sys::napi_value,
    /// The backing memory of `completions`, with at least 2 * MAX_IN_FLIGHT elements.
    pub completions_data: *mut i32,
}

impl Writer {
    /// Opens a writer that uses io_uring if `ring` is true, and a thread otherwise.
    ///
    /// # Safety
    /// `env` and `callbacks` must belong to the current call from JavaScript.
    pub unsafe fn open(env: sys::napi_env, ring: bool, callbacks: &Callbacks) -> io::Result<Slot> {
        let uv = uv().ok_or_else(|| io::Error::other("this process has no libuv"))?;
        let kind = if ring { uv::HANDLE_POLL } else { uv::HANDLE_ASYNC };
        unsafe {
            let mut event_loop = null_mut();
            sys::napi_get_uv_event_loop(env, &mut event_loop);
            let handle = libc::calloc(1, (uv.handle_size)(kind));
            let backend = match open_backend(uv, event_loop.cast(), handle, ring) {
                Ok(backend) => backend,
                Err(error) => {
                    libc::free(handle);
                    return Err(error);
                }
            };
            let slot: Slot = Rc::new(Cell::new(null_mut()));
            let writer = Box::into_raw(Box::new(Writer {
                env,
                backend,
                handle,
                on_completions: Callback::new(env, callbacks.on_completions),
                completions: callbacks.completions_data,
                completions_reference: reference(env, callbacks.completions),
                pinned: vec![null_mut(); MAX_IN_FLIGHT as usize],
                free_tickets: (0..MAX_IN_FLIGHT).rev().collect(),
                hook: null_mut(),
                slot: Rc::clone(&slot),
            }));
            (uv.handle_set_data)(handle, writer.cast());
            (uv.unreference)(handle);
            sys::napi_add_async_cleanup_hook(
                env,
                Some(on_environment_end),
                writer.cast(),
                &mut (*writer).hook,
            );
            slot.set(writer);
            Ok(slot)
        }
    }

    fn in_flight(&self) -> usize {
        MAX_IN_FLIGHT as usize - self.free_tickets.len()
    }

    /// Starts one write and returns its ticket, ignoring the one in `request`. Keeps `source` alive until the
    /// write completes.
    ///
    /// # Safety
    /// `source` must be the JavaScript value that owns the bytes of `request`.
    pub unsafe fn write(&mut self, source: sys::napi_value, request: Request) -> io::Result<u32> {
        let Some(ticket) = self.free_tickets.pop() else {
            return Err(io::Error::other("too many writes in flight"));
        };
        let request = Request { ticket, ..request };
        let submitted = match &mut self.backend {
            // SAFETY: the reference created below keeps the bytes alive, and JavaScript cannot run and free
            // them before then.
            Backend::Ring(ring) => unsafe { ring.submit(&request) },
            Backend::Thread(thread) => {
                unsafe { thread.submit(Job::Write(request)) };
                Ok(())
            }
        };
        if let Err(error) = submitted {
            self.free_tickets.push(ticket);
            return Err(error);
        }
        self.pinned[ticket as usize] = unsafe { reference(self.env, source) };
        self.keep_loop_alive();
        Ok(ticket)
    }

    /// Starts creating a file and returns a ticket. The completion's result is the file's descriptor.
    pub fn create(&mut self, file: ZeroedFile) -> io::Result<u32> {
        let Backend::Thread(thread) = &mut self.backend else {
            return Err(io::Error::other("a writer with io_uring cannot create files"));
        };
        let Some(ticket) = self.free_tickets.pop() else {
            return Err(io::Error::other("too many writes in flight"));
        };
        // SAFETY: this job does not refer to the caller's memory.
        unsafe { thread.submit(Job::Create(ticket, file)) };
        self.keep_loop_alive();
        Ok(ticket)
    }

    /// Keeps the event loop alive. Call this after starting each write or file creation.
    fn keep_loop_alive(&mut self) {
        if self.in_flight() == 1 {
            if let Some(uv) = uv() {
                // SAFETY: the handle is open while the writer is open.
                unsafe { (uv.reference)(self.handle) };
            }
        }
    }

    /// See `Ring::take_back_syncs`. A no-op for the thread backend, which writes and syncs in one call.
    pub fn take_back_syncs(&mut self) -> io::Result<()> {
        match &mut self.backend {
            Backend::Ring(ring) => ring.take_back_syncs(),
            Backend::Thread(_) => Ok(()),
        }
    }

    /// Stores all new completions in the JavaScript array, and returns their number.
    unsafe fn collect(&mut self) -> u32 {
        let mut count = 0usize;
        let (env, pairs) = (self.env, self.completions);
        let (pinned, free) = (&mut self.pinned, &mut self.free_tickets);
        let mut collect = |completion: Completion| unsafe {
            let ticket = completion.ticket as usize;
            let pin = std::mem::replace(&mut pinned[ticket], null_mut());
            if !pin.is_null() {
                sys::napi_delete_reference(env, pin);
            }
            free.push(completion.ticket);
            *pairs.add(count * 2) = completion.ticket as i32;
            *pairs.add(count * 2 + 1) = completion.result;
            count += 1;
        };
        match &mut self.backend {
            Backend::Ring(ring) => ring.drain(&mut collect),
            Backend::Thread(thread) => thread.drain(&mut collect),
        }
        if count > 0 && self.in_flight() == 0 {
            if let Some(uv) = uv() {
                unsafe { (uv.unreference)(self.handle) };
            }
        }
        count as u32
    }
}

/// Waits for the writes in flight, then closes the handle and frees all memory.
///
/// # Safety
/// `writer` must be open, and this must run on its thread.
pub unsafe fn close(writer: *mut Writer) {
    let Some(uv) = uv() else { return };
    unsafe {
        let writer = &mut *writer;
        writer.slot.set(null_mut());
        match &mut writer.backend {
            Backend::Ring(ring) => {
                (uv.poll_stop)(writer.handle);
                ring.wait_all();
            }
            Backend::Thread(thread) => thread.finish(),
        }
        for pin in writer.pinned.drain(..).filter(|pin| !pin.is_null()) {
            sys::napi_delete_reference(writer.env, pin);
        }
        writer.on_completions.release();
        sys::napi_delete_reference(writer.env, writer.completions_reference);
        (uv.close)(writer.handle, on_closed);
    }
}

unsafe fn open_backend(
    uv: &'static Uv,
    event_loop: *mut uv::Loop,
    handle: *mut uv::Handle,
    ring: bool,
) -> io::Result<Backend> {
    if ring {
        let ring = Ring::new(MAX_IN_FLIGHT)?;
        let status = unsafe { (uv.poll_init)(event_loop, handle, ring.descriptor()) };
        if status != 0 {
            return Err(io::Error::from_raw_os_error(-status));
        }
        unsafe { (uv.poll_start)(handle, uv::READABLE, on_readable) };
        return Ok(Backend::Ring(Box::new(ring)));
    }
    let sender = AsyncHandle(handle);
    // Start the thread before opening the libuv handle. If starting the thread fails, the caller frees the
    // handle immediately, which libuv does not allow for an open handle.
    let thread = WriterThread::new(move || {
        // SAFETY: the thread calls this only after a job, and no job is submitted before the handle is open.
        // `close` joins the thread before closing the handle.
        unsafe { sender.wake(uv) };
    })?;
    let status = unsafe { (uv.async_init)(event_loop, handle, on_wake) };
    if status != 0 {
        return Err(io::Error::from_raw_os_error(-status));
    }
    Ok(Backend::Thread(thread))
}

extern "C" fn on_readable(handle: *mut uv::Handle, _status: c_int, _events: c_int) {
    on_wake(handle);
}

extern "C" fn on_wake(handle: *mut uv::Handle) {
    let Some(uv) = uv() else { return };
    // SAFETY: libuv calls this on the writer's thread while its handle is open. The writer is not used after
    // the call into JavaScript, which may close it.
    unsafe {
        let writer: *mut Writer = (uv.handle_get_data)(handle).cast();
        if (*writer).slot.get().is_null() {
            return;
        }
        let on_completions = (*writer).on_completions;
        let count = (*writer).collect();
        if count > 0 {
            on_completions.call(count);
        }
    }
}

extern "C" fn on_closed(handle: *mut uv::Handle) {
    let Some(uv) = uv() else { return };
    // SAFETY: the handle is closed, and nothing else refers to the writer.
    unsafe {
        let writer = Box::from_raw((uv.handle_get_data)(handle).cast::<Writer>());
        libc::free(handle);
        sys::napi_remove_async_cleanup_hook(writer.hook);
    }
}

/// Called by Node.js if the writer still exists when its worker or the process exits.
extern "C" fn on_environment_end(_hook: sys::napi_async_cleanup_hook_handle, writer: *mut c_void) {
    let writer: *mut Writer = writer.cast();
    // SAFETY: the hook is removed when the writer is freed, so the writer still exists.
    unsafe {
        if !(*writer).slot.get().is_null() {
            close(writer);
        }
    }
}
