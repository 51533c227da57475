//! Bindings to the libuv functions that Node.js exports. They are resolved at run time, so the unit tests can
//! run without Node.js, and a runtime without libuv (Deno, Bun) gets an error instead of a crash.

use crate::symbol::symbol;
use std::ffi::{c_int, c_void};
use std::sync::OnceLock;

/// Values of `uv_handle_type` in libuv 1.x.
pub const HANDLE_ASYNC: c_int = 1;
pub const HANDLE_POLL: c_int = 8;
pub const READABLE: c_int = 1;

pub type Handle = c_void;
pub type Loop = c_void;
pub type PollCallback = extern "C" fn(*mut Handle, c_int, c_int);
pub type AsyncCallback = extern "C" fn(*mut Handle);
pub type CloseCallback = extern "C" fn(*mut Handle);

/// These signatures are the same in every libuv 1.x release.
pub struct Uv {
    pub handle_size: unsafe extern "C" fn(c_int) -> usize,
    pub handle_set_data: unsafe extern "C" fn(*mut Handle, *mut c_void),
    pub handle_get_data: unsafe extern "C" fn(*const Handle) -> *mut c_void,
    pub reference: unsafe extern "C" fn(*mut Handle),
    pub unreference: unsafe extern "C" fn(*mut Handle),
    pub close: unsafe extern "C" fn(*mut Handle, CloseCallback),
    pub poll_init: unsafe extern "C" fn(*mut Loop, *mut Handle, c_int) -> c_int,
    pub poll_start: unsafe extern "C" fn(*mut Handle, c_int, PollCallback) -> c_int,
    pub poll_stop: unsafe extern "C" fn(*mut Handle) -> c_int,
    pub async_init: unsafe extern "C" fn(*mut Loop, *mut Handle, AsyncCallback) -> c_int,
    pub async_send: unsafe extern "C" fn(*mut Handle) -> c_int,
}

// The types are inferred from the fields of `Uv`, so annotating each transmute would be redundant.
#[allow(clippy::missing_transmute_annotations)]
fn load() -> Option<Uv> {
    Some(Uv {
        handle_size: symbol!("uv_handle_size"),
        handle_set_data: symbol!("uv_handle_set_data"),
        handle_get_data: symbol!("uv_handle_get_data"),
        reference: symbol!("uv_ref"),
        unreference: symbol!("uv_unref"),
        close: symbol!("uv_close"),
        poll_init: symbol!("uv_poll_init"),
        poll_start: symbol!("uv_poll_start"),
        poll_stop: symbol!("uv_poll_stop"),
        async_init: symbol!("uv_async_init"),
        async_send: symbol!("uv_async_send"),
    })
}

/// A `uv_async_t` that other threads use to wake its event loop.
pub struct AsyncHandle(pub *mut Handle);
// SAFETY: the handle is only passed to `uv_async_send`, which is thread-safe while the handle is open.
unsafe impl Send for AsyncHandle {}
unsafe impl Sync for AsyncHandle {}

impl AsyncHandle {
    /// Wakes the event loop that the handle belongs to.
    ///
    /// # Safety
    /// The handle must be open.
    pub unsafe fn wake(&self, uv: &Uv) {
        unsafe { (uv.async_send)(self.0) };
    }
}

/// Returns the process's libuv, or `None` if it has none.
pub fn uv() -> Option<&'static Uv> {
    static UV: OnceLock<Option<Uv>> = OnceLock::new();
    UV.get_or_init(load).as_ref()
}
