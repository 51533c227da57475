//! Time in milliseconds on CLOCK_BOOTTIME, which keeps counting while the machine is suspended.

use std::fs::File;
use std::io::{self, Read};
use std::mem::zeroed;
use std::os::fd::{AsRawFd, RawFd};

use crate::system;

pub fn now_ms() -> u64 {
    // SAFETY: zero is a valid time, and the pointer is valid during the call.
    let now = unsafe {
        let mut now: libc::timespec = zeroed();
        libc::clock_gettime(libc::CLOCK_BOOTTIME, &mut now);
        now
    };
    now.tv_sec as u64 * 1000 + now.tv_nsec as u64 / 1_000_000
}

pub struct Timer(File);

impl Timer {
    pub fn new() -> io::Result<Self> {
        let flags = libc::TFD_CLOEXEC | libc::TFD_NONBLOCK;
        // SAFETY: the descriptor is new.
        unsafe { system::own(libc::timerfd_create(libc::CLOCK_BOOTTIME, flags)).map(Self) }
    }

    pub fn descriptor(&self) -> RawFd {
        self.0.as_raw_fd()
    }

    pub fn set(&self, at_ms: u64) {
        // SAFETY: zero is a valid time, and the pointer is valid during the call.
        unsafe {
            let mut time: libc::itimerspec = zeroed();
            time.it_value.tv_sec = (at_ms / 1000).min(i32::MAX as u64) as _;
            // A time of zero would disarm the timer.
            time.it_value.tv_nsec = (at_ms % 1000 * 1_000_000 + 1) as _;
            libc::timerfd_settime(self.descriptor(), libc::TFD_TIMER_ABSTIME, &time, std::ptr::null_mut());
        }
    }

    /// Returns true once for each expiry.
    pub fn has_expired(&self) -> bool {
        (&self.0).read(&mut [0; 8]).is_ok()
    }
}
