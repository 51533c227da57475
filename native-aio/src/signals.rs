//! Lets `dqlited run` catch the signals that are meant for its program. Node.js cannot listen for real-time
//! signals or faults, and does not reveal who has sent a signal.

use napi_derive::napi;
use std::ffi::{c_int, c_void};
use std::io;
use std::mem::{transmute, zeroed};
use std::ptr::{null, null_mut};
use std::sync::atomic::{AtomicPtr, Ordering};
use std::sync::OnceLock;

type Handler = unsafe extern "C" fn(c_int, *mut libc::siginfo_t, *mut c_void);

const MAX_SIGNAL: usize = 64;
/// The kernel sends these because of what this process has done, but may not say so.
const FAULTS: [c_int; 6] =
    [libc::SIGSEGV, libc::SIGBUS, libc::SIGILL, libc::SIGTRAP, libc::SIGFPE, libc::SIGXCPU];

static PIPE: OnceLock<[c_int; 2]> = OnceLock::new();
/// The actions that we have replaced. They are never freed, because a handler may be using them.
static PREVIOUS: [AtomicPtr<libc::sigaction>; MAX_SIGNAL + 1] =
    [const { AtomicPtr::new(null_mut()) }; MAX_SIGNAL + 1];

/// Diverts every signal that can be caught to a pipe, unless this process has caused it. Returns the pipe's
/// descriptor, from which each signal can be read as three 32-bit integers: its number, `si_pid` and `si_code`.
/// Call this again after anything has installed a handler.
#[napi]
pub fn divert_signals() -> napi::Result<i32> {
    let [output, _] = pipe()?;
    // SAFETY: zeroed actions and sets are valid, and the handler is async-signal-safe.
    unsafe {
        let mut ours: libc::sigaction = zeroed();
        ours.sa_sigaction = on_signal as Handler as usize;
        ours.sa_flags = libc::SA_SIGINFO | libc::SA_RESTART | libc::SA_ONSTACK;
        // Otherwise signals that are pending together would be written in reverse order.
        libc::sigfillset(&mut ours.sa_mask);
        for (signal, previous) in (0..).zip(&PREVIOUS) {
            let mut current = zeroed();
            if libc::sigaction(signal, null(), &mut current) == 0 && current.sa_sigaction != ours.sa_sigaction
            {
                previous.store(Box::into_raw(Box::new(current)), Ordering::SeqCst);
                libc::sigaction(signal, &ours, null_mut());
            }
        }
        // With a handler for SIGTTOU, a write to the terminal from the background would be restarted forever.
        libc::pthread_sigmask(libc::SIG_BLOCK, &set_of(libc::SIGTTOU), null_mut());
    }
    Ok(output)
}

/// Undoes `divertSignals`.
#[napi]
pub fn restore_signals() {
    // SAFETY: each action is null, or has been in place before.
    unsafe {
        for (signal, previous) in (0..).zip(&PREVIOUS) {
            libc::sigaction(signal, previous.load(Ordering::SeqCst), null_mut());
        }
        libc::pthread_sigmask(libc::SIG_UNBLOCK, &set_of(libc::SIGTTOU), null_mut());
    }
}

/// Takes the default action of a signal, whatever its handler is. If that stops the process, this returns
/// when it continues.
#[napi]
pub fn take_default_action(signal: i32) {
    // SAFETY: a zeroed action is the default one, and all pointers are valid during the calls.
    unsafe {
        let (mut action, mut mask) = (zeroed(), zeroed());
        libc::sigaction(signal, &zeroed(), &mut action);
        libc::pthread_sigmask(libc::SIG_UNBLOCK, &set_of(signal), &mut mask);
        libc::raise(signal);
        libc::pthread_sigmask(libc::SIG_SETMASK, &mask, null_mut());
        libc::sigaction(signal, &action, null_mut());
    }
}

fn pipe() -> io::Result<[c_int; 2]> {
    if let Some(&ends) = PIPE.get() {
        return Ok(ends);
    }
    let mut ends = [0; 2];
    // SAFETY: there is room for two descriptors.
    unsafe {
        if libc::pipe2(ends.as_mut_ptr(), libc::O_CLOEXEC) < 0 {
            return Err(io::Error::last_os_error());
        }
        libc::fcntl(ends[1], libc::F_SETFL, libc::O_NONBLOCK);
    }
    Ok(*PIPE.get_or_init(|| ends))
}

unsafe fn set_of(signal: c_int) -> libc::sigset_t {
    let mut set = zeroed();
    libc::sigaddset(&mut set, signal);
    set
}

unsafe extern "C" fn on_signal(signal: c_int, info: *mut libc::siginfo_t, context: *mut c_void) {
    let errno = *libc::__errno_location();
    let code = (*info).si_code;
    let sender = if code <= libc::SI_USER { (*info).si_pid() } else { 0 };
    let is_own = match code {
        ..=libc::SI_USER => sender == libc::getpid(),
        libc::SI_KERNEL => FAULTS.contains(&signal),
        _ => true,
    };
    if let (false, Some(&[_, input])) = (is_own, PIPE.get()) {
        let record = [signal, sender, code];
        libc::write(input, record.as_ptr().cast(), size_of_val(&record));
    }
    // The SIGCHLD of one of our children may have been merged with one that somebody has sent.
    if is_own || signal == libc::SIGCHLD {
        let previous = &*PREVIOUS[signal as usize].load(Ordering::SeqCst);
        match previous.sa_sigaction {
            libc::SIG_IGN => {}
            libc::SIG_DFL if signal == libc::SIGCHLD => {}
            libc::SIG_DFL => take_default_action(signal),
            // A handler without SA_SIGINFO ignores the additional arguments.
            handler => transmute::<usize, Handler>(handler)(signal, info, context),
        }
    }
    *libc::__errno_location() = errno;
}
