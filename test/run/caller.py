"""Starts small programs as a shell would, and prints what they see and how they end. See like-direct.test.ts.

The arguments are a plan in JSON, and the words to put in front of each program, in which {} stands for a
number that is different each time. The output maps each topic to its cases, and each case to what was seen.
"""

import collections
import contextlib
import fcntl
import itertools
import json
import os
import random
import resource
import select
import signal
import struct
import sys
import termios
import time

plan, prefix = json.loads(sys.argv[1]), sys.argv[2:]
seen = collections.defaultdict(dict)
serials = itertools.count()
# This only detects a hang.
PATIENCE = 120
UNCATCHABLE = {signal.SIGKILL, signal.SIGSTOP, 32, 33}
STOPPING = {signal.SIGTSTP, signal.SIGTTIN, signal.SIGTTOU}
HARMLESS = {signal.SIGCHLD, signal.SIGCONT, signal.SIGURG, signal.SIGWINCH}


def until(condition):
    end = time.monotonic() + PATIENCE
    while not (result := condition()):
        assert time.monotonic() < end, "a condition has not come true"
        time.sleep(0.01)
    return result


def proc(pid, name):
    with open(f"/proc/{pid}/{name}", encoding="latin1", newline="") as file:
        return file.read()


def fields_of(pid, name="status"):
    return dict(map(str.strip, line.split(":", 1)) for line in proc(pid, name).splitlines())


def family_of(pid):
    yield pid
    with contextlib.suppress(OSError):
        for child in proc(pid, f"task/{pid}/children").split():
            yield from family_of(int(child))


class Job:
    """A program in a process group of its own, with pipes unless `prepare` changes that."""

    def __init__(self, words, prepare=lambda: None, environment=os.environ):
        serial = str(next(serials))
        words = [word.replace("{}", serial) for word in prefix] + words
        (stdin, self.input), (self.output, stdout) = os.pipe(), os.pipe()
        self.pid = os.fork()
        if self.pid == 0:
            try:
                os.setpgid(0, 0)
                for stream, source in enumerate([stdin, stdout, os.open("stderr", os.O_WRONLY | os.O_CREAT | os.O_APPEND)]):
                    os.dup2(source, stream)
                for number in set(range(1, 65)) - UNCATCHABLE:
                    signal.signal(number, signal.SIG_DFL)
                resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
                prepare()
                os.execvpe(words[0], words, environment)
            finally:
                sys.excepthook(*sys.exc_info())
                os._exit(1)
        os.close(stdin)
        os.close(stdout)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        with contextlib.suppress(OSError):
            os.killpg(self.pid, signal.SIGKILL)
            os.waitpid(self.pid, 0)
        os.close(self.input)
        os.close(self.output)

    def line(self):
        text = b""
        while not text.endswith(b"\n"):
            assert select.select([self.output], [], [], PATIENCE)[0], "the program is silent"
            byte = os.read(self.output, 1)
            assert byte, "the program has ended"
            text += byte
        return text.decode("latin1").strip()

    def wait(self):
        def poll():
            pid, status = os.waitpid(self.pid, os.WNOHANG | os.WUNTRACED)
            return pid and [status]

        [status] = until(poll)
        if os.WIFSTOPPED(status):
            return "stopped", os.WSTOPSIG(status)
        return ("killed", os.WTERMSIG(status)) if os.WIFSIGNALED(status) else ("exited", os.WEXITSTATUS(status))


def python(code):
    return [sys.executable, "-c", f"import os, signal, sys\n{code}"]


def caught_signals():
    code = """
signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
print(0, os.getppid(), flush=True)
while info := signal.sigwaitinfo(signal.valid_signals()):
    print(info.si_signo, info.si_pid, flush=True)"""
    with Job(python(code)) as job:
        seen["parent process"]["is the caller"] = job.line() == f"0 {os.getpid()}"
        for number, send in itertools.product(sorted(set(range(1, 65)) - UNCATCHABLE), [os.kill, os.killpg]):
            send(job.pid, number)
            lines = [job.line().split()]
            # A second copy would arrive before this.
            marker = 63 if number == 64 else 64
            os.kill(job.pid, marker)
            while (line := job.line().split())[0] != str(marker):
                lines.append(line)
            seen[f"signal {number}"][f"caught after {send.__name__}"] = [line[0] for line in lines]
            seen["sender of a signal"][f"{number} {send.__name__}"] = lines[0][1] == str(os.getpid())
        for _ in range(100):
            os.kill(job.pid, signal.SIGRTMIN)
        seen[f"signal {signal.SIGRTMIN}"]["queued"] = [job.line().split()[0] for _ in range(100)]


def default_action(number):
    with Job(["sh", "-c", "echo $$; exec sleep 600"]) as job:
        program = int(job.line())
        until(lambda: proc(program, "comm") == "sleep\n")
        os.kill(job.pid, number)
        cases = seen[f"signal {number}"]
        if number in STOPPING | {signal.SIGSTOP}:
            cases["stop"] = job.wait(), fields_of(program)["State"][0] == "T" if number in STOPPING else None
            if number == signal.SIGSTOP:
                end = time.monotonic() + 2
                cases["program"] = until(lambda: [True] if "T" in fields_of(program)["State"] else time.monotonic() > end and [False])
            os.kill(job.pid, signal.SIGCONT)
            until(lambda: fields_of(program)["State"][0] != "T")
        if number in STOPPING | HARMLESS | {signal.SIGSTOP, 33}:
            os.kill(job.pid, 64)
        how, value = job.wait()
        cases["$?"] = value + 128 * (how == "killed")
        seen[f"signal {number}" if number == signal.SIGINT else "death by a signal"][f"status {number}"] = how


def exit_code(code):
    with Job(["sh", "-c", f"exit {code}"]) as job:
        seen["exit code"][code] = job.wait()


def inheritance(seed):
    chance = random.Random(seed)
    some = lambda items: [item for item in items if chance.random() < 0.3]
    text = lambda: b"".join(chance.choices([b"a", b" ", b"\n", b"'", b"$x", b"*", b"=", b"\xe9", "é\U0010ffe9".encode()], k=chance.randrange(6)))
    catchable = sorted(set(range(1, 65)) - UNCATCHABLE - {signal.SIGCHLD})
    ignored, blocked, descriptors = some(catchable), some(catchable), some([*range(3, 20), 255, 300])
    umask, max_files, niceness = chance.randrange(0o100), chance.randrange(400, 1000), chance.randrange(3)
    limits = some([resource.RLIMIT_FSIZE, resource.RLIMIT_CPU, resource.RLIMIT_MSGQUEUE, resource.RLIMIT_STACK])
    names = [b"a.b", b"a-b", b"1", b"\xe9", b"BASH_FUNC_f%%", b"PWD", b"OLDPWD", b"IFS", b"SHLVL", b"_", b"PS1", b"DQLITED_EMPTY"]
    environment = {name: b"" if b"EMPTY" in name else text() for name in some(names) + [b"A"]}
    environment |= {b"PATH": os.environb[b"PATH"], b"NODE_DEBUG": b"net", b"NODE_CHANNEL_FD": b"99"}
    environment |= {b"NODE_OPTIONS": b"--require=/missing", b"LARGE": b"x" * chance.choice([1, 120_000])}
    arguments = [text() for _ in range(3)] + [b"--help", b"--env-file=/missing"]

    def prepare():
        for descriptor in descriptors:
            opened = os.open(__file__, os.O_RDONLY)
            os.lseek(opened, descriptor, os.SEEK_SET)
            os.dup2(opened, descriptor)
            os.set_inheritable(descriptor, True)
        if seed % 2:
            os.close(0)
        else:
            os.set_blocking(0, False)
            signal.signal(signal.SIGCHLD, signal.SIG_IGN)
        for number in ignored:
            signal.signal(number, signal.SIG_IGN)
        signal.pthread_sigmask(signal.SIG_SETMASK, blocked)
        os.umask(umask)
        os.nice(niceness)
        for limit, soft in [(resource.RLIMIT_NOFILE, max_files), *((limit, 2**23 + 4096 * (seed % 1024)) for limit in limits)]:
            hard = resource.getrlimit(limit)[1]
            resource.setrlimit(limit, (soft if hard < 0 else min(soft, hard - 1), hard))

    # This program changes nothing, and waits once its output is full.
    with Job(["yes", "--", *arguments], prepare, environment) as job:
        job.line()
        [program] = [pid for pid in family_of(job.pid) if proc(pid, "comm") == "yes\n"]
        status, child = fields_of(program), 1 << signal.SIGCHLD - 1
        for name in "Umask", "SigBlk", "SigPnd", "Uid", "Gid", "Groups", "CapEff", "NoNewPrivs", "Cpus_allowed":
            seen[name][seed] = status[name]
        seen["ignored signals"][seed] = int(status["SigIgn"], 16) & ~child & ~(3 << 31)
        seen["ignored SIGCHLD"][seed] = int(status["SigIgn"], 16) & child
        for name in "limits", "cmdline", "oom_score_adj":
            seen[name][seed] = proc(program, name)
        seen["process"][seed] = os.getpgid(program) == job.pid, os.getsid(program) == os.getpid(), os.getpriority(os.PRIO_PROCESS, program)
        seen["directory"][seed] = os.readlink(f"/proc/{program}/cwd") == os.getcwd()
        for entry in proc(program, "environ").split("\0")[:-1]:
            name, value = entry.split("=", 1)
            seen[f"variable {name}"][seed] = value
        for descriptor in os.listdir(f"/proc/{program}/fd"):
            info = fields_of(program, f"fdinfo/{descriptor}")
            flags = int(info["flags"], 8)
            seen[f"descriptor {descriptor}"][seed] = int(descriptor) > 2 and info["pos"], flags & ~os.O_NONBLOCK
            seen["non-blocking standard streams" if int(descriptor) < 3 else "descriptor flags"][f"{seed} {descriptor}"] = flags & os.O_NONBLOCK


def closed_descriptor():
    with Job(["sh", "-c", "exec >&-; echo > closed; exec sleep 600"]) as job:
        until(lambda: os.path.exists("closed"))
        seen["closing a descriptor"]["ends the pipe"] = bool(select.select([job.output], [], [], 0)[0])


def job_control():
    keyboard, terminal = os.openpty()
    fcntl.ioctl(terminal, termios.TIOCSCTTY, 0)
    signal.signal(signal.SIGTTOU, signal.SIG_IGN)
    cases = seen["job control"]
    code = """
say = lambda *words: os.write(1, f"{words}\\n".encode())
signal.signal(signal.SIGWINCH, lambda *_: say(tuple(os.get_terminal_size(0))))
signal.signal(signal.SIGINT, signal.SIG_DFL)
# Python defers the handler of a signal that arrives just before a read, until the read is interrupted.
signal.signal(signal.SIGALRM, lambda *_: None)
signal.setitimer(signal.ITIMER_REAL, 0.1, 0.1)
say(os.tcgetpgrp(0) == os.getpgrp())
while True:
    say(str(eval(os.read(0, 1000)))[:1])"""

    def prepare():
        signal.signal(signal.SIGTTOU, signal.SIG_IGN)
        os.tcsetpgrp(terminal, os.getpid())
        signal.signal(signal.SIGTTOU, signal.SIG_DFL)
        os.dup2(terminal, 0)

    def resume(owner):
        os.tcsetpgrp(terminal, owner)
        os.killpg(job.pid, signal.SIGCONT)

    def enter(line):
        os.write(keyboard, f"{line}\n".encode())
        return job.line()

    with Job(python(code), prepare) as job:
        cases["foreground"] = job.line()
        os.write(keyboard, b"\x1a")
        cases["Ctrl-Z"] = job.wait()
        resume(os.getpgrp())
        cases["a read in the background"] = job.wait()
        resume(job.pid)
        cases["fg"] = enter("1 + 1")
        fcntl.ioctl(keyboard, termios.TIOCSWINSZ, struct.pack("4H", 30, 100, 0, 0))
        cases["resize"] = job.line()
        enter("bool(signal.signal(signal.SIGTSTP, lambda *_: say('caught')))")
        os.write(keyboard, b"\x1a")
        cases["a caught Ctrl-Z"] = job.line(), enter("2 + 2"), os.waitpid(job.pid, os.WNOHANG | os.WUNTRACED)
        os.write(keyboard, b"os.kill(os.getpid(), signal.SIGSTOP)\n")
        cases["suspend"] = job.wait()
        resume(job.pid)
        job.line()
        os.write(keyboard, b"\x03")
        cases["Ctrl-C"] = job.wait()
    with Job(["stty", "-echo"], prepare) as job:
        cases["stty"] = job.wait(), termios.tcgetattr(terminal)[3] & termios.ECHO
    # Closing the terminal hangs up its session.
    signal.signal(signal.SIGHUP, signal.SIG_IGN)


os.setsid()
caught_signals()
for number in plan["signals"]:
    default_action(number)
for code in plan["codes"]:
    exit_code(code)
for seed in plan["seeds"]:
    inheritance(seed)
closed_descriptor()
job_control()
print(json.dumps(seen))
