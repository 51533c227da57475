//! Resolves functions of the libraries built into Node.js at run time.

/// Looks up a function by name in this process, and makes the enclosing function return `None` if it is
/// missing. The result's type is inferred at the call site, and must match the function's signature.
macro_rules! symbol {
    ($name:literal) => {{
        // SAFETY: this only looks up a symbol by its name.
        let address = unsafe { libc::dlsym(libc::RTLD_DEFAULT, concat!($name, "\0").as_ptr().cast()) };
        if address.is_null() {
            return None;
        }
        // SAFETY: the caller supplies the correct signature, as the macro requires.
        unsafe { std::mem::transmute::<*mut libc::c_void, _>(address) }
    }};
}

pub(crate) use symbol;
