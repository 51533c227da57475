//! Looks up the functions of the libraries inside Node.js at run time.

/// The function of this process with this name. Returns `None` from the caller when there is none. The caller gives the
/// result its type, which must be the signature of the function.
macro_rules! symbol {
    ($name:literal) => {{
        // SAFETY: this only looks up a symbol by its name.
        let address = unsafe { libc::dlsym(libc::RTLD_DEFAULT, concat!($name, "\0").as_ptr().cast()) };
        if address.is_null() {
            return None;
        }
        // SAFETY: see the comment of the macro.
        unsafe { std::mem::transmute::<*mut libc::c_void, _>(address) }
    }};
}

pub(crate) use symbol;
