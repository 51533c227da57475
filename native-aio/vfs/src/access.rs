//! What this process may do with a mapped file, and how it reaches `dqlited run`. A process of another user
//! goes through supervisor/gate.rs, and `dqlited run` enforces its rights.

use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixStream;
use std::path::Path;

use crate::ancillary;
use crate::settings::Settings;

#[derive(Clone, Copy, PartialEq)]
pub enum Rights {
    None,
    Read,
    Write,
}

pub fn rights(settings: &Settings, file: usize) -> Rights {
    let path = &settings.files[file];
    // SAFETY: the call has no arguments.
    let user = unsafe { libc::geteuid() };
    if !settings.socket.metadata().is_ok_and(|socket| socket.uid() == user) {
        return open_placeholder(path).1;
    }
    // The user of `dqlited run` has its credentials anyway, so a placeholder that belongs to somebody else,
    // or is on a read-only file system, is no obstacle. Only its own `chmod` is.
    let is_protected = |status: std::fs::Metadata| status.uid() == user && status.mode() & 0o200 == 0;
    if user != 0 && path.metadata().is_ok_and(is_protected) {
        return Rights::Read;
    }
    Rights::Write
}

pub fn connect(settings: &Settings, file: usize) -> io::Result<(UnixStream, Rights)> {
    match UnixStream::connect(&settings.socket) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {}
        direct => return Ok((direct?, rights(settings, file))),
    }
    let gate = UnixStream::connect(settings.socket.with_file_name("gate"))?;
    let (proof, rights) = open_placeholder(&settings.files[file]);
    let link = ancillary::send_descriptor(&gate, proof.as_ref().map(File::as_fd))
        .and_then(|()| ancillary::receive_descriptor(&gate));
    let refusal = || io::Error::other("this process is not part of its program");
    Ok((link.ok().flatten().ok_or_else(refusal)?.into(), rights))
}

fn open_placeholder(path: &Path) -> (Option<File>, Rights) {
    let open = |write, rights| File::options().read(true).write(write).open(path).map(|f| (Some(f), rights));
    open(true, Rights::Write).or_else(|_| open(false, Rights::Read)).unwrap_or((None, Rights::None))
}
