import {
  closeSync,
  existsSync,
  openSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  readSync,
} from 'node:fs';
import { readFile, stat } from 'node:fs/promises';
import { setPriority } from 'node:os';
import { LinuxProcess } from './linux-process.ts';
import type { OperatingSystem, ThreadActivity, ThreadTimes } from './operating-system.ts';

/** The length of a clock tick, the kernel's unit of CPU time. */
const tickMs = 10;

/** The Linux implementation, which gets most of its information from /proc. */
export const linuxSystem: OperatingSystem = {
  hasAbstractSockets: true,
  threads: () => readdirSync('/proc/self/task').map(Number),
  setThreadPriority,
  activityOf,
  openThreadTimes,
  residentBytes: () => process.memoryUsage.rss(),
  cgroupsFile: '/proc/self/cgroup',
  mountsFile: '/proc/self/mountinfo',
  rawArguments: () => readFileSync('/proc/self/cmdline', 'latin1').split('\0'),
  descriptors,
  maxDescriptors,
  descriptorsBelow: (directory) =>
    descriptors().filter((descriptor) => `${targetOf(descriptor)}/`.startsWith(`${directory}/`)),
  pathOfDescriptor,
  lockHolder,
  watchProcess: (name) => new LinuxProcess(name),
};

function setThreadPriority(priority: number, thread = 0): boolean {
  try {
    setPriority(thread, priority);
    return true;
  } catch {
    return false;
  }
}

/** Reads proc_pid_stat(5). The main thread's id equals the process id. */
function activityOf(thread: 'calling' | 'main'): ThreadActivity {
  const directory = thread === 'main' ? `/proc/self/task/${process.pid}` : '/proc/thread-self';
  const text = readFileSync(`${directory}/stat`, 'latin1');
  // Skip past the thread name before splitting, because the name (in parentheses) may contain
  // spaces.
  const [state, ...fields] = text.slice(text.lastIndexOf(')') + 2).split(' ');
  const processorMs = (Number(fields[10]) + Number(fields[11])) * tickMs;
  return { processorMs, sleeps: state === 'S' };
}

/** Reads proc_pid_schedstat(5), which some containers and kernels lack. */
function openThreadTimes(): ReturnType<OperatingSystem['openThreadTimes']> {
  const text = Buffer.alloc(64);
  try {
    // Keep the file open, because it is read frequently.
    const file = openSync('/proc/thread-self/schedstat', 'r');
    const read = (): ThreadTimes => {
      const length = readSync(file, text, 0, text.length, 0);
      const [ranNs = 0, waitedNs = 0] = text.toString('latin1', 0, length).split(' ').map(Number);
      return { ranMs: ranNs / 1e6, waitedMs: waitedNs / 1e6 };
    };
    return { read, close: () => closeSync(file) };
  } catch {
    return undefined;
  }
}

function descriptors(): number[] {
  return readdirSync('/proc/self/fd').map(Number);
}

function maxDescriptors(): number | undefined {
  try {
    const soft = /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8'))?.[1];
    return soft === undefined ? undefined : Number(soft);
  } catch {
    return undefined;
  }
}

/** Returns a path that leads to the file of an open descriptor. */
export function pathOfDescriptor(descriptor: number): string {
  return `/proc/self/fd/${descriptor}`;
}

/**
 * Returns the path of an open descriptor, or an empty string if it has been closed in the meantime.
 * The latter is expected: a listing of /proc/self/fd includes the descriptor that was used to read
 * that directory, which is closed by now.
 */
function targetOf(descriptor: number): string {
  try {
    return readlinkSync(pathOfDescriptor(descriptor));
  } catch {
    return '';
  }
}

/** Looks up the lock's owner in /proc/locks, which omits processes in other containers. */
async function lockHolder(path: string): Promise<string | undefined> {
  const file = await stat(path, { bigint: true }).catch(() => undefined);
  if (file === undefined) return undefined;
  const wanted = `${deviceText(file.dev)}:${file.ino}`;
  const locks = await readFile('/proc/locks', 'latin1').catch(() => '');
  // A line looks like "1: FLOCK ADVISORY WRITE 71 fe:00:13 0 EOF".
  for (const line of locks.split('\n')) {
    const [, kind, , , process, location] = line.split(/\s+/);
    if (kind !== 'FLOCK' || location !== wanted) continue;
    // The listed process may no longer exist. Without the addon, the `flock` utility takes the lock
    // for its parent and exits, but the kernel still lists the utility's pid.
    return existsSync(`/proc/${process}`) ? `process ${process}` : 'another process';
  }
  return undefined;
}

/** Formats a device's major and minor numbers as /proc/locks does. */
function deviceText(device: bigint): string {
  const major = ((device >> 8n) & 0xfffn) | ((device >> 32n) & ~0xfffn);
  const minor = (device & 0xffn) | ((device >> 12n) & ~0xffn);
  return `${major.toString(16).padStart(2, '0')}:${minor.toString(16).padStart(2, '0')}`;
}

/** Returns the id of a process's group, or undefined if the process is gone. */
export function processGroupOf(pid: number | undefined): string | undefined {
  return statFieldsOf(pid)[2];
}

/** Returns true if a signal has stopped the process. */
export function isStopped(pid: number | undefined): boolean {
  return statFieldsOf(pid)[0] === 'T';
}

/** Returns true if the process catches, blocks or ignores a signal. */
export function handlesSignal(pid: number | undefined, signal: number): boolean {
  const masks = processFile(pid, 'status').matchAll(/^Sig(?:Cgt|Blk|Ign):\s*(\w+)/gm);
  return [...masks].some(([, mask]) => ((BigInt(`0x${mask}`) >> BigInt(signal - 1)) & 1n) === 1n);
}

/** Returns the arguments or the environment with which this process was started, each ended by a NUL. */
export function ownStartup(part: 'cmdline' | 'environ'): Buffer {
  return readFileSync(`/proc/self/${part}`);
}

/** Describes a descendant of this process that has `path` open, if there is one. */
export function descendantWithOpenFile(
  path: string,
): { name: string; environment: string[]; maps: string } | undefined {
  const pids = [process.pid];
  for (const pid of pids) {
    const list = (name: string) => orElse([], () => readdirSync(`/proc/${pid}/${name}`));
    if (list('fd').some((fd) => orElse('', () => readlinkSync(`/proc/${pid}/fd/${fd}`)) === path)) {
      const name = `${processFile(pid, 'comm').trim()} (process ${pid})`;
      const environment = processFile(pid, 'environ').split('\0');
      const maps = processFile(pid, 'maps');
      // The files of a process that has just exited are empty.
      return maps === '' ? undefined : { name, environment, maps };
    }
    for (const thread of list('task'))
      pids.push(...(processFile(pid, `task/${thread}/children`).match(/\d+/g) ?? []).map(Number));
  }
  return undefined;
}

/** Returns the fields of proc_pid_stat(5) that follow the name. */
function statFieldsOf(pid: number | undefined): string[] {
  const stat = processFile(pid, 'stat');
  return stat.slice(stat.lastIndexOf(')')).split(' ').slice(1);
}

function processFile(pid: number | undefined, name: string): string {
  return orElse('', () => readFileSync(`/proc/${pid}/${name}`, 'latin1'));
}

/** Another process may exit at any moment, or belong to another user. */
function orElse<Result>(fallback: Result, read: () => Result): Result {
  try {
    return read();
  } catch {
    return fallback;
  }
}

/** Returns true if this process uses musl rather than glibc. */
export function usesMusl(): boolean {
  return readFileSync('/proc/self/maps', 'latin1').includes('/ld-musl-');
}
