//! Tells `dqlited run` which of its signals were sent to its whole process group, and so have reached the
//! program already. No signal reveals that. But this process is in the same group, and has then got it too.
//!
//! Its input is the pipe of native-aio/src/signals.rs. It prints an empty line when it is ready, and then one
//! for each signal: the number, `group` or `process`, and `kernel` or `user`. The end of the input means that
//! `dqlited run` was killed, so it also cleans up.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::mem::zeroed;
use std::os::fd::{AsRawFd, FromRawFd};

use crate::{clock, system};

/// A signal that `dqlited run` has not reported after this long was sent to this process alone.
const MATCH_MS: u64 = 1000;

struct Sighting {
    signal: i32,
    sender: i32,
    at_ms: u64,
}

pub fn run() -> io::Result<i32> {
    let signals = system::block_signals(None)?;
    // SAFETY: nothing else uses the standard input.
    let mut input = unsafe { File::from_raw_fd(0) };
    let mut sightings = Vec::new();
    let _ = writeln!(io::stdout());
    loop {
        let [has_input, _] = system::wait_for([input.as_raw_fd(), signals.as_raw_fd()], -1);
        // Linux signals the newest members of a group first, so our copy has arrived by now.
        sightings.retain(|one: &Sighting| clock::now_ms() - one.at_ms < MATCH_MS);
        sightings.extend(std::iter::from_fn(|| next_sighting(&signals)));
        if !has_input {
            continue;
        }
        let mut record = [[0; 4]; 3];
        if input.read_exact(record.as_flattened_mut()).is_err() {
            break;
        }
        let [signal, sender, code] = record.map(i32::from_ne_bytes);
        let place = sightings.iter().position(|one| (one.signal, one.sender) == (signal, sender));
        let target = place.map(|at| sightings.remove(at)).map_or("process", |_| "group");
        let origin = if code == libc::SI_KERNEL { "kernel" } else { "user" };
        let _ = writeln!(io::stdout(), "{signal} {target} {origin}");
    }
    std::env::var_os("DQLITED_RUN_DIRECTORY").map_or(Ok(()), fs::remove_dir_all).map(|()| 0)
}

fn next_sighting(signals: &File) -> Option<Sighting> {
    // SAFETY: the structure consists of integers, and the pointer and the length describe it.
    let (info, length) = unsafe {
        let mut info: libc::signalfd_siginfo = zeroed();
        let length = libc::read(signals.as_raw_fd(), (&raw mut info).cast(), size_of_val(&info));
        (info, length)
    };
    let (signal, sender) = (info.ssi_signo as i32, info.ssi_pid as i32);
    (length > 0).then(|| Sighting { signal, sender, at_ms: clock::now_ms() })
}
