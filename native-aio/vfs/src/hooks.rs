//! Keeps the startup hooks in the environment of each runtime that has one. A script may have replaced their
//! variables, as in `NODE_OPTIONS=--max-old-space-size=512 node server.js`. Under LD_PRELOAD, this code runs
//! before the runtime reads them. See src/run/environment.ts.

use std::ffi::{CString, OsStr};
use std::os::unix::ffi::OsStrExt;

/// Under its permission model, Node.js refuses to start if NODE_OPTIONS requires a file that it may not read.
const PERMISSION_FLAGS: [&str; 2] = ["--permission", "--experimental-permission"];
const ENV_FILE_FLAGS: [&str; 2] = ["--env-file", "--env-file-if-exists"];

/// A line of DQLITED_HOOKS.
#[derive(Debug, PartialEq)]
struct Hook<'a> {
    /// Only a process that contains the runtime defines this symbol.
    symbol: &'a str,
    variable: &'a str,
    separator: u8,
    entry: &'a str,
}

impl<'a> Hook<'a> {
    fn parse(line: &'a str) -> Option<Self> {
        let [symbol, variable, separator, entry] = Vec::from_iter(line.split('\t')).try_into().ok()?;
        Some(Self { symbol, variable, separator: separator.bytes().next()?, entry })
    }

    fn is_in(&self, value: &[u8]) -> bool {
        value.split(|&byte| byte == self.separator).any(|entry| entry == self.entry.as_bytes())
    }

    fn added_to(&self, value: &[u8]) -> Vec<u8> {
        match value {
            [] => self.entry.into(),
            _ if self.is_in(value) => value.into(),
            _ => [self.entry.as_bytes(), value].join(&self.separator),
        }
    }

    fn removed_from(&self, value: &[u8]) -> Vec<u8> {
        let entries = value.split(|&byte| byte == self.separator);
        Vec::from_iter(entries.filter(|&entry| entry != self.entry.as_bytes())).join(&self.separator)
    }
}

/// Must be called before the process has other threads.
pub fn restore() {
    let list = std::env::var("DQLITED_HOOKS").unwrap_or_default();
    for hook in list.lines().filter_map(Hook::parse).filter(|hook| is_defined(hook.symbol)) {
        let value = std::env::var_os(hook.variable).unwrap_or_default();
        let wanted = if hook.variable == "NODE_OPTIONS" {
            let command = std::fs::read("/proc/self/cmdline").unwrap_or_default();
            let command = String::from_utf8_lossy(&command);
            let read = |path: &str| std::fs::read_to_string(path).ok();
            node_options(&hook, value.as_bytes(), &Vec::from_iter(command.split('\0')), read)
        } else {
            hook.added_to(value.as_bytes())
        };
        if wanted != value.as_bytes() && !wanted.contains(&0) {
            std::env::set_var(hook.variable, OsStr::from_bytes(&wanted));
        }
    }
}

fn is_defined(symbol: &str) -> bool {
    // SAFETY: the name is a C string.
    CString::new(symbol)
        .is_ok_and(|name| !unsafe { libc::dlsym(libc::RTLD_DEFAULT, name.as_ptr()) }.is_null())
}

fn node_options(hook: &Hook, value: &[u8], words: &[&str], read: impl Fn(&str) -> Option<String>) -> Vec<u8> {
    let mut value = value.to_vec();
    // Node.js ignores the NODE_OPTIONS in an --env-file if the variable is set, even if only to our hook.
    if hook.removed_from(&value).is_empty() {
        let options = env_files(words).filter_map(|path| options_in(&read(path)?)).last();
        value = options.map_or(value, String::into_bytes);
    }
    let text = String::from_utf8_lossy(&value);
    if words.iter().copied().chain(text.split(' ')).any(|word| PERMISSION_FLAGS.contains(&word)) {
        return hook.removed_from(&value);
    }
    hook.added_to(&value)
}

fn env_files<'a>(words: &'a [&str]) -> impl Iterator<Item = &'a str> {
    words.iter().take_while(|&&word| word != "--").enumerate().filter_map(|(at, &word)| {
        let (flag, path) = word.split_once('=').or_else(|| Some((word, words.get(at + 1)?)))?;
        ENV_FILE_FLAGS.contains(&flag).then_some(path)
    })
}

/// Returns the value of NODE_OPTIONS in the text of a .env file.
fn options_in(mut text: &str) -> Option<String> {
    let mut options = None;
    while !text.is_empty() {
        let (line, next) = text.split_once('\n').unwrap_or((text, ""));
        let assignment = line.split_once('=').filter(|_| !line.trim_start().starts_with('#'));
        let Some((name, value)) = assignment.map(|(name, value)| (name.trim(), value.trim_start())) else {
            text = next;
            continue;
        };
        // A quoted value may span lines.
        let rest = &text[line.len() - value.len()..];
        let quoted =
            ['"', '\'', '`'].into_iter().find_map(|quote| rest.strip_prefix(quote)?.split_once(quote));
        let (value, after) = quoted.unwrap_or((value.split('#').next().unwrap_or_default().trim_end(), next));
        if name.strip_prefix("export ").unwrap_or(name).trim_start() == "NODE_OPTIONS" {
            options = Some(value.to_owned());
        }
        text = after;
    }
    options
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: Hook = Hook { symbol: "napi", variable: "NODE_OPTIONS", separator: b' ', entry: "-r=/hook" };

    fn options(value: &str, words: &[&str]) -> String {
        let read = |path: &str| (path != "missing").then(|| format!("NODE_OPTIONS=--from-{path}"));
        String::from_utf8(node_options(&NODE, value.as_bytes(), words, read)).unwrap()
    }

    #[test]
    fn a_hook_has_four_fields() {
        assert_eq!(Hook::parse("napi\tNODE_OPTIONS\t \t-r=/hook"), Some(NODE));
        assert_eq!(Hook::parse("napi\tNODE_OPTIONS\t\t-r=/hook"), None);
        assert_eq!(Hook::parse("napi\tNODE_OPTIONS"), None);
    }

    #[test]
    fn the_hook_is_added_once_and_first() {
        assert_eq!(options("", &[]), "-r=/hook");
        assert_eq!(options("--a  --b", &[]), "-r=/hook --a  --b");
        assert_eq!(options("--a -r=/hook", &[]), "--a -r=/hook");
        assert_eq!(options("-r=/hooks", &[]), "-r=/hook -r=/hooks");
    }

    #[test]
    fn the_permission_model_gets_no_hook() {
        assert_eq!(options("-r=/hook --a", &["node", "--permission"]), "--a");
        assert_eq!(options("--permission", &["node"]), "--permission");
    }

    #[test]
    fn the_last_env_file_applies_unless_the_user_has_set_the_variable() {
        let words = ["node", "--env-file=a", "--env-file", "b", "--env-file=missing", "--", "--env-file=c"];
        assert_eq!(options("-r=/hook", &words), "-r=/hook --from-b");
        assert_eq!(options("-r=/hook --own", &words), "-r=/hook --own");
    }

    #[test]
    fn an_env_file_may_have_quotes_and_comments() {
        for (text, wanted) in [
            ("A=1\r\nNODE_OPTIONS = --a=1 # why\r\n", Some("--a=1")),
            ("export NODE_OPTIONS='--a #b' # why", Some("--a #b")),
            ("NODE_OPTIONS=--a\nNODE_OPTIONS=\"--b\n--c\"\n", Some("--b\n--c")),
            ("NODE_OPTIONS=\n'A'=1", Some("")),
            ("# NODE_OPTIONS=--a\nMY_NODE_OPTIONS=--b\nA=`\nNODE_OPTIONS=--c\n`", None),
        ] {
            assert_eq!(options_in(text).as_deref(), wanted, "{text}");
        }
    }
}
