//! The parent of the program that `dqlited run` starts. It ends the program and all its descendants when
//! `dqlited run` dies, or at a deadline, and it makes the system calls that Node.js cannot.
//!
//! ```text
//! dqlited-supervisor CONTROL_DESCRIPTOR DEADLINE_MS|none INHERITANCE PROGRAM [ARGUMENT...]
//! dqlited-supervisor --observe
//! dqlited-supervisor --now
//! ```
//!
//! It exits with the program's exit code. The other end of the control socket, and a description of the
//! messages, are in src/run/supervisor.ts. Until the program is gone, the main thread never waits for
//! `dqlited run`, which may be frozen.

#[path = "../src/ancillary.rs"]
mod ancillary;
mod clock;
mod control;
mod family;
mod gate;
mod guard;
mod inbox;
mod inheritance;
mod observer;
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
use guard::{Guard, Role};
use inbox::Inbox;
use inheritance::Inheritance;
use placeholder_reads::PlaceholderReads;
use program::Program;
use settings::Settings;

/// Processes that outlast the program get this long to finish by themselves, as the end of a pipeline does.
const LINGER_MS: u64 = 1000;
/// Unless they are left alone, they then get SIGTERM, and this long to obey it.
const TERMINATE_MS: u64 = 5000;
/// A placeholder that has been replaced is watched again within this time.
const POLL_MS: c_int = 1000;
/// The exit code that `env` and `timeout` use for a failure of their own.
const OWN_FAILURE: i32 = 125;

/// What `dqlited run` has asked for.
struct Job<'a> {
    settings: &'static Settings,
    /// `None` if the program runs without a lease.
    deadline_ms: Option<u64>,
    inheritance: Inheritance,
    words: &'a [OsString],
}

enum Outcome {
    /// The descendants must end, and this process must then exit with the code.
    Ended(i32),
    /// The program has exited with the code, and the processes that it has left behind may go on.
    Detached(i32, Guard),
}

fn main() {
    let arguments: Vec<OsString> = std::env::args_os().skip(1).collect();
    if arguments == ["--now"] {
        return println!("{}", clock::now_ms());
    }
    let result = if arguments == ["--observe"] { observer::run() } else { run(&arguments) };
    std::process::exit(result.unwrap_or_else(|error| {
        eprintln!("dqlited: cannot supervise the program: {error}");
        OWN_FAILURE
    }));
}

fn run(arguments: &[OsString]) -> io::Result<i32> {
    let text = |at: usize| arguments.get(at)?.to_str();
    let number = |at: usize| text(at)?.parse::<u64>().ok();
    let (Some(descriptor), Some(inheritance), Some(settings), 4..) =
        (number(0), text(2).and_then(Inheritance::parse), settings::get(), arguments.len())
    else {
        return Err(io::Error::other("only dqlited run can start the supervisor"));
    };
    let mut control = Control::new(descriptor as RawFd)?;
    let _directory = protect_from_cleanup(&settings.socket);
    let job = Job { settings, deadline_ms: number(1), inheritance, words: &arguments[3..] };
    let result = match supervise(&mut control, job) {
        Ok(Outcome::Detached(code, guard)) => return detach(control, code, &guard, settings),
        Ok(Outcome::Ended(code)) => Ok(code),
        Err(error) => Err(error),
    };
    family::kill_all();
    if family::is_empty() {
        control.send_last("gone");
        control.wait_for_end();
    }
    result
}

/// Lets `dqlited run` exit. Its directory must last as long as the remaining processes, because their
/// environment names the startup hooks in it, without which Node.js and Ruby would refuse to start.
fn detach(control: Control, code: i32, guard: &Guard, settings: &Settings) -> io::Result<i32> {
    let _ = std::fs::remove_file(settings.socket.with_file_name("gate"));
    control.send_last(&format!("detached {code}"));
    control.wait_for_end();
    guard.dismiss();
    control.close_with_inherited();
    let _ = std::env::set_current_dir("/");
    family::outlive();
    let _ = settings.socket.parent().map(std::fs::remove_dir_all);
    Ok(code)
}

fn supervise(control: &mut Control, job: Job) -> io::Result<Outcome> {
    let (settings, deadline_ms) = (job.settings, job.deadline_ms.unwrap_or(u64::MAX));
    let launcher = parent_id();
    // The other signals are meant for the program.
    let child_events = system::block_signals(Some(libc::SIGCHLD))?;
    let guard = match guard::fork(control)? {
        Role::Guard(code) => return Ok(Outcome::Ended(code)),
        Role::Supervisor(guard) => guard,
    };
    let gate = gate::bind(&settings.socket)?;
    let inboxes = [Inbox::bind(&settings.socket, "notify")?, Inbox::bind(&settings.socket, "report")?];
    let mut reads = PlaceholderReads::new(&settings.files);
    let (deadline, grace) = (Timer::new()?, Timer::new()?);
    deadline.set(deadline_ms);
    if deadline_ms <= clock::now_ms() {
        control.send_last("killed");
        return Ok(Outcome::Ended(program::KILLED));
    }
    let mut program = match Program::start(job.words, launcher, job.inheritance) {
        Ok(program) => program,
        Err(error) => {
            control.send_last(&format!("failed {}", error.raw_os_error().unwrap_or(libc::EINVAL)));
            return Ok(Outcome::Ended(OWN_FAILURE));
        }
    };
    control.send(&format!("started {}", program.id));
    gate::serve(gate, &settings.socket)?;

    let mut has_terminated = false;
    loop {
        let [notify, report] = inboxes.each_ref().map(Inbox::descriptor);
        let descriptors = [
            control.descriptor(),
            child_events.as_raw_fd(),
            deadline.descriptor(),
            grace.descriptor(),
            reads.descriptor(),
            notify,
            report,
        ];
        system::wait_for(descriptors, POLL_MS);
        let _ = (&child_events).read(&mut [0; size_of::<libc::signalfd_siginfo>()]);
        let was_running = program.code.is_none();
        let has_descendants = program.reap(control);
        for index in reads.take() {
            control.send(&format!("read {index}"));
        }
        for message in inboxes.iter().flat_map(Inbox::take) {
            control.send(&message);
        }
        if !has_descendants {
            return Ok(Outcome::Ended(program.code.unwrap_or(OWN_FAILURE)));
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
            if let (Some(code), true, None, false) =
                (program.code, program.has_exited, job.deadline_ms, must_kill)
            {
                return Ok(Outcome::Detached(code, guard));
            }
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
            return Ok(Outcome::Ended(program.code.unwrap_or(program::KILLED)));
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
