//! Connects the io_uring of `ring.rs`, or the thread of `writer_thread.rs`, to the event loop of Node.js.
//!
//! When writes have completed, JavaScript gets one call for all of them. While writes are in flight, the event loop
//! stays alive and the memory that the kernel reads is not freed.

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

/// How many writes can be in flight at once. The log needs only one for each file.
pub const MAX_IN_FLIGHT: u32 = 128;

enum Backend {
    Ring(Box<Ring>),
    Thread(WriterThread),
}

/// Points to the writer while it is open; null after JavaScript has closed the writer or its thread has ended.
pub type Slot = Rc<Cell<*mut Writer>>;

pub struct Writer {
    env: sys::napi_env,
    backend: Backend,
    handle: *mut uv::Handle,
    on_completions: Callback,
    /// The memory of an Int32Array of JavaScript. It gets pairs of ticket and result.
    completions: *mut i32,
    completions_reference: sys::napi_ref,
    /// For each ticket, the reference that keeps the bytes of its write alive; null when there is none.
    pinned: Vec<sys::napi_ref>,
    free_tickets: Vec<u32>,
    hook: sys::napi_async_cleanup_hook_handle,
    slot: Slot,
}

/// The JavaScript values that a writer needs.
pub struct Callbacks {
    pub on_completions: sys::napi_value,
    pub completions: sys::napi_value,
    /// The memory of `completions`: at least 2 * MAX_IN_FLIGHT elements.
    pub completions_data: *mut i32,
}

impl Writer {
    /// Opens a writer with an io_uring if `ring` is true, else with a thread.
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

    /// Starts one write and returns its ticket. The ticket in `request` is ignored. Keeps `source` alive until the
    /// completion.
    ///
    /// # Safety
    /// `source` must be the JavaScript value that owns the bytes of `request`.
    pub unsafe fn write(&mut self, source: sys::napi_value, request: Request) -> io::Result<u32> {
        let Some(ticket) = self.free_tickets.pop() else {
            return Err(io::Error::other("too many writes in flight"));
        };
        let request = Request { ticket, ..request };
        let submitted = match &mut self.backend {
            // SAFETY: the reference below keeps the bytes alive. JavaScript, which could free them, does not run before that.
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

    /// Starts to create a file and returns a ticket. The result in the completion is the descriptor of the file.
    pub fn create(&mut self, file: ZeroedFile) -> io::Result<u32> {
        let Backend::Thread(thread) = &mut self.backend else {
            return Err(io::Error::other("a writer with io_uring cannot create files"));
        };
        let Some(ticket) = self.free_tickets.pop() else {
            return Err(io::Error::other("too many writes in flight"));
        };
        // SAFETY: this job refers to no memory of the caller.
        unsafe { thread.submit(Job::Create(ticket, file)) };
        self.keep_loop_alive();
        Ok(ticket)
    }

    /// Keeps the event loop alive. Call this after each start of a write or of a new file.
    fn keep_loop_alive(&mut self) {
        if self.in_flight() == 1 {
            if let Some(uv) = uv() {
                // SAFETY: the handle is open while the writer is open.
                unsafe { (uv.reference)(self.handle) };
            }
        }
    }

    /// See `Ring::take_back_syncs`. Does nothing for a thread, which always syncs in the same request.
    pub fn take_back_syncs(&mut self) -> io::Result<()> {
        match &mut self.backend {
            Backend::Ring(ring) => ring.take_back_syncs(),
            Backend::Thread(_) => Ok(()),
        }
    }

    /// Stores all new completions in the array of JavaScript and returns their number.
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
    // Start the thread before the handle is opened. If starting fails, the caller frees the handle at once, and that is not
    // allowed for an open handle.
    let thread = WriterThread::new(move || {
        // SAFETY: the thread calls this only after a job, and the first job comes when the handle is open. `close` waits for
        // the end of the thread before it closes the handle.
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
    // SAFETY: libuv calls this on the thread of the writer, while its handle is open. The writer is not used after the call into
    // JavaScript, because JavaScript may close it.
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
    // SAFETY: the handle is closed, and nothing refers to the writer any more.
    unsafe {
        let writer = Box::from_raw((uv.handle_get_data)(handle).cast::<Writer>());
        libc::free(handle);
        sys::napi_remove_async_cleanup_hook(writer.hook);
    }
}

/// Node.js calls this when a worker or the process ends and the writer still exists.
extern "C" fn on_environment_end(_hook: sys::napi_async_cleanup_hook_handle, writer: *mut c_void) {
    let writer: *mut Writer = writer.cast();
    // SAFETY: the hook is removed when the writer is freed, so the writer still exists.
    unsafe {
        if !(*writer).slot.get().is_null() {
            close(writer);
        }
    }
}
