//! Under its permission model, Node.js refuses to start if NODE_OPTIONS requires a file that it may not read.
//! Only code that runs in the process before Node.js does can take our startup hook out again.

const FLAGS: [&[u8]; 2] = [b"--permission", b"--experimental-permission"];
/// See src/sqlite-bridge/environment.ts.
const HOOK: &str = "/dqlited-node.cjs";

/// Must be called before the process has other threads.
pub fn withdraw_hook() {
    let Some(options) = std::env::var("NODE_OPTIONS").ok().filter(|options| options.contains(HOOK)) else {
        return;
    };
    let command = std::fs::read("/proc/self/cmdline").unwrap_or_default();
    let mut words = command.split(|&byte| byte == 0).chain(options.split(' ').map(str::as_bytes));
    if words.any(|word| FLAGS.contains(&word)) {
        let rest: Vec<_> = options.split(' ').filter(|word| !word.ends_with(HOOK)).collect();
        std::env::set_var("NODE_OPTIONS", rest.join(" "));
    }
}
