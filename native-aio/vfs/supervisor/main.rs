//! The parent of the program that `dqlited run` starts. It ends the program and all its descendants when
//! `dqlited run` dies, or at a deadline, and it makes the system calls that Node.js cannot.
//!
//! ```text
//! dqlited-supervisor CONTROL_DESCRIPTOR DEADLINE_MS PROGRAM [ARGUMENT...]
//! dqlited-supervisor --now
//! ```
//!
//! It exits with the program's exit code. The other end of the control socket, and a description of the
//! messages, are in src/sqlite-bridge/supervisor.ts. Until the program is gone, the main thread never waits for
//! `dqlited run`, which may be frozen.

#[path = "../src/ancillary.rs"]
mod ancillary;
mod clock;
mod control;
mod family;
mod gate;
mod guard;
mod inbox;
mod placeholder_reads;
mod program;
#[allow(dead_code)]
#[path = "../src/settings.rs"]
mod settings;
mod system;

use std::ffi::{c_int, OsString};
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::process::parent_id;
use std::path::Path;

use clock::Timer;
use control::{Command, Control};
use guard::Role;
use inbox::Inbox;
use placeholder_reads::PlaceholderReads;
use program::Program;
use settings::Settings;

/// Processes that outlast the program get this long to finish by themselves, as the end of a pipeline does.
const LINGER_MS: u64 = 1000;
/// They then get SIGTERM, and this long to obey it.
const TERMINATE_MS: u64 = 5000;
/// A placeholder that has been replaced is watched again within this time.
const POLL_MS: c_int = 1000;
/// The exit code that `env` and `timeout` use for a failure of their own.
const OWN_FAILURE: i32 = 125;

fn main() {
    let arguments: Vec<OsString> = std::env::args_os().skip(1).collect();
    if arguments == ["--now"] {
        return println!("{}", clock::now_ms());
    }
    std::process::exit(run(&arguments).unwrap_or_else(|error| {
        eprintln!("dqlited: cannot supervise the program: {error}");
        OWN_FAILURE
    }));
}

fn run(arguments: &[OsString]) -> io::Result<i32> {
    let number = |at: usize| arguments.get(at)?.to_str()?.parse::<u64>().ok();
    let (Some(descriptor), Some(deadline_ms), Some(settings), 3..) =
        (number(0), number(1), settings::get(), arguments.len())
    else {
        return Err(io::Error::other("only dqlited run can start the supervisor"));
    };
    let mut control = Control::new(descriptor as RawFd)?;
    let result = supervise(&mut control, settings, deadline_ms, &arguments[2..]);
    family::kill_all();
    if family::is_empty() {
        control.send_last("gone");
        control.wait_for_end();
    }
    result
}

fn supervise(
    control: &mut Control,
    settings: &'static Settings,
    deadline_ms: u64,
    words: &[OsString],
) -> io::Result<i32> {
    let launcher = parent_id();
    let child_exits = program::block_signals()?;
    let guard = match guard::fork(control)? {
        Role::Guard(code) => return Ok(code),
        Role::Supervisor(guard) => guard,
    };
    let _directory = protect_from_cleanup(&settings.socket);
    let gate = gate::bind(&settings.socket)?;
    let inboxes = [Inbox::bind(&settings.socket, "notify")?, Inbox::bind(&settings.socket, "report")?];
    let mut reads = PlaceholderReads::new(&settings.files);
    let (deadline, grace) = (Timer::new()?, Timer::new()?);
    deadline.set(deadline_ms);
    if deadline_ms <= clock::now_ms() {
        control.send_last("killed");
        return Ok(program::KILLED);
    }
    let mut program = match Program::start(words, launcher) {
        Ok(program) => program,
        Err(error) => {
            control.send_last(&format!("failed {}", error.raw_os_error().unwrap_or(libc::EINVAL)));
            return Ok(OWN_FAILURE);
        }
    };
    control.send(&format!("started {}", program.id));
    gate::serve(gate, &settings.socket)?;

    let mut has_terminated = false;
    loop {
        let [notify, report] = inboxes.each_ref().map(Inbox::descriptor);
        wait_for([
            control.descriptor(),
            child_exits.as_raw_fd(),
            deadline.descriptor(),
            grace.descriptor(),
            reads.descriptor(),
            notify,
            report,
        ]);
        let _ = (&child_exits).read(&mut [0; size_of::<libc::signalfd_siginfo>()]);
        let was_running = program.code.is_none();
        let has_descendants = program.reap();
        for index in reads.take() {
            control.send(&format!("read {index}"));
        }
        for message in inboxes.iter().flat_map(Inbox::take) {
            control.send(&message);
        }
        if !has_descendants {
            return Ok(program.code.unwrap_or(OWN_FAILURE));
        }
        let mut must_kill = guard.has_died();
        for command in control.receive() {
            match command {
                Command::Signal(signal) => program.signal(signal),
                Command::Deadline(at_ms) => deadline.set(at_ms),
                Command::Closed => must_kill = true,
            }
        }
        if was_running && program.code.is_some() {
            grace.set(clock::now_ms() + LINGER_MS);
        } else if grace.has_expired() {
            must_kill |= std::mem::replace(&mut has_terminated, true);
            control.send("leftovers");
            family::signal_all(libc::SIGTERM);
            grace.set(clock::now_ms() + TERMINATE_MS);
        }
        if must_kill || deadline.has_expired() {
            program.signal(libc::SIGKILL);
            family::kill_all();
            if program.code.is_none() {
                control.send_last("killed");
            }
            return Ok(program.code.unwrap_or(program::KILLED));
        }
    }
}

/// systemd-tmpfiles removes old files from /tmp, but skips a directory that is locked.
fn protect_from_cleanup(socket: &Path) -> Option<File> {
    let directory = File::open(socket.parent()?).ok()?;
    // SAFETY: the descriptor is open.
    unsafe { libc::flock(directory.as_raw_fd(), libc::LOCK_SH | libc::LOCK_NB) };
    Some(directory)
}

/// Waits until a descriptor is readable, or for `POLL_MS`. Negative descriptors are ignored.
fn wait_for<const N: usize>(descriptors: [RawFd; N]) {
    let mut entries = descriptors.map(|fd| libc::pollfd { fd, events: libc::POLLIN, revents: 0 });
    // SAFETY: the pointer and the length describe `entries`.
    unsafe { libc::poll(entries.as_mut_ptr(), N as libc::nfds_t, POLL_MS) };
}
