//! Bindings to the OpenSSL that Node.js exports for addons, and a per-thread registry of TLS connections.
//!
//! Node.js does not expose its `SSL` objects to addons, but OpenSSL can call hooks whenever one is created or
//! freed (`CRYPTO_get_ex_new_index`). A `Connection` therefore never dangles. The addon is linked with
//! `nodelete`, so the hooks stay loaded after its thread exits.

use crate::symbol::symbol;
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::ffi::{c_char, c_int, c_long, c_ulong, c_void};
use std::ptr::null_mut;
use std::rc::Rc;
use std::sync::OnceLock;

pub type Ssl = c_void;
pub type Bio = c_void;

pub const ERROR_WANT_READ: c_int = 2;
pub const ERROR_ZERO_RETURN: c_int = 6;
const EX_INDEX_SSL: c_int = 0;
const TLS_1_3: c_int = 0x0304;

/// The signature of the hooks that OpenSSL calls when it creates or frees an `SSL` object (`CRYPTO_EX_new`
/// and `CRYPTO_EX_free` in its headers).
type Hook = extern "C" fn(*mut Ssl, *mut c_void, *mut c_void, c_int, c_long, *mut c_void);

/// The function signatures of OpenSSL 3.
pub struct OpenSsl {
    pub read: unsafe extern "C" fn(*mut Ssl, *mut u8, c_int) -> c_int,
    pub write: unsafe extern "C" fn(*mut Ssl, *const u8, c_int) -> c_int,
    pub get_error: unsafe extern "C" fn(*const Ssl, c_int) -> c_int,
    pub get_rbio: unsafe extern "C" fn(*const Ssl) -> *mut Bio,
    pub get_wbio: unsafe extern "C" fn(*const Ssl) -> *mut Bio,
    pub bio_read: unsafe extern "C" fn(*mut Bio, *mut u8, c_int) -> c_int,
    pub bio_write: unsafe extern "C" fn(*mut Bio, *const u8, c_int) -> c_int,
    pub bio_pending: unsafe extern "C" fn(*mut Bio) -> usize,
    pub peek_error: unsafe extern "C" fn() -> c_ulong,
    pub clear_errors: unsafe extern "C" fn(),
    pub reason_of: unsafe extern "C" fn(c_ulong) -> *const c_char,
    version: unsafe extern "C" fn(*const Ssl) -> c_int,
    is_server: unsafe extern "C" fn(*const Ssl) -> c_int,
    get_finished: unsafe extern "C" fn(*const Ssl, *mut u8, usize) -> usize,
}

// The types are inferred from the fields of `OpenSsl`, so annotating each transmute would be redundant.
#[allow(clippy::missing_transmute_annotations)]
fn load() -> Option<OpenSsl> {
    let major_version: unsafe extern "C" fn() -> u32 = symbol!("OPENSSL_version_major");
    // SAFETY: the call takes no pointers.
    if unsafe { major_version() } != 3 {
        return None;
    }
    let openssl = OpenSsl {
        read: symbol!("SSL_read"),
        write: symbol!("SSL_write"),
        get_error: symbol!("SSL_get_error"),
        get_rbio: symbol!("SSL_get_rbio"),
        get_wbio: symbol!("SSL_get_wbio"),
        bio_read: symbol!("BIO_read"),
        bio_write: symbol!("BIO_write"),
        bio_pending: symbol!("BIO_ctrl_pending"),
        peek_error: symbol!("ERR_peek_error"),
        clear_errors: symbol!("ERR_clear_error"),
        reason_of: symbol!("ERR_reason_error_string"),
        version: symbol!("SSL_version"),
        is_server: symbol!("SSL_is_server"),
        get_finished: symbol!("SSL_get_finished"),
    };
    let add_hooks: unsafe extern "C" fn(c_int, c_long, *mut c_void, Hook, *mut c_void, Hook) -> c_int =
        symbol!("CRYPTO_get_ex_new_index");
    // SAFETY: the hooks remain valid for the life of the process.
    let index = unsafe { add_hooks(EX_INDEX_SSL, 0, null_mut(), on_new, null_mut(), on_free) };
    (index >= 0).then_some(openssl)
}

/// Returns the process's OpenSSL, or `None` if there is no compatible one. The first call starts tracking
/// connections.
pub fn openssl() -> Option<&'static OpenSsl> {
    static OPENSSL: OnceLock<Option<OpenSsl>> = OnceLock::new();
    OPENSSL.get_or_init(load).as_ref()
}

/// A pointer to an `SSL` object, which becomes null when the object is freed.
pub type Connection = Rc<Cell<*mut Ssl>>;

thread_local! {
    /// The live `SSL` objects of this thread. A per-thread registry is enough, because Node.js creates, uses
    /// and frees each connection on a single thread.
    static CONNECTIONS: RefCell<HashMap<*mut Ssl, Connection>> = RefCell::default();
}

extern "C" fn on_new(ssl: *mut Ssl, _: *mut c_void, _: *mut c_void, _: c_int, _: c_long, _: *mut c_void) {
    // The registry may already be destroyed if the thread is exiting.
    let _ = CONNECTIONS.try_with(|all| all.borrow_mut().insert(ssl, Rc::new(Cell::new(ssl))));
}

extern "C" fn on_free(ssl: *mut Ssl, _: *mut c_void, _: *mut c_void, _: c_int, _: c_long, _: *mut c_void) {
    if let Ok(Some(connection)) = CONNECTIONS.try_with(|all| all.borrow_mut().remove(&ssl)) {
        connection.set(null_mut());
    }
}

impl OpenSsl {
    /// Finds this thread's server-side TLS 1.3 connection that sent `finished` as its Finished handshake
    /// message. That message is unique to a connection. A connection is skipped if the result of an earlier
    /// `claim` still refers to it.
    pub fn claim(&self, finished: &[u8]) -> Option<Connection> {
        let has_sent = |ssl: *mut Ssl| {
            let mut sent = [0; 64];
            // SAFETY: the registry holds only live objects, and `sent` has the given length.
            unsafe {
                let length = (self.get_finished)(ssl, sent.as_mut_ptr(), sent.len());
                length > 0
                    && sent.get(..length) == Some(finished)
                    && (self.version)(ssl) == TLS_1_3
                    && (self.is_server)(ssl) == 1
            }
        };
        CONNECTIONS.with_borrow(|all| {
            all.values().find(|one| Rc::strong_count(one) == 1 && has_sent(one.get())).cloned()
        })
    }
}
