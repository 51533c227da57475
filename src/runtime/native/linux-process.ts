import { readdirSync, readFileSync, statSync } from 'node:fs';
import type { ProcessName, WatchedProcess } from './operating-system.ts';

/** The places where systems mount the hierarchy of cgroup v2. */
const cgroupRoots = ['/sys/fs/cgroup', '/sys/fs/cgroup/unified'];

/** Tells a process that is merely slow from one that is frozen. */
export class LinuxProcess implements WatchedProcess {
  readonly #name: ProcessName;
  #directory: string | undefined;
  /** The number of context switches at the previous check. */
  #switches: string | undefined;

  constructor(name: ProcessName) {
    this.#name = name;
  }

  isRunning(): boolean {
    this.#directory ??= directoryOf(this.#name);
    if (this.#directory === '') return false;
    const status = contentOf(`${this.#directory}/status`);
    const previous = this.#switches;
    this.#switches = /^voluntary_ctxt_switches:.*/m.exec(status)?.[0];
    const state = /^State:\s*(\w)/m.exec(status)?.[1];
    if (state === undefined || state === 'T' || state === 't') return false;
    // A busy disk causes many short uninterruptible waits. A hung one, or the freezer of cgroup v1,
    // causes a single long one.
    if (state === 'D') return this.#switches !== previous;
    return !isInFrozenCgroup(this.#directory);
  }
}

/** Returns the process's directory in /proc, or an empty string if it has none. */
function directoryOf({ id, namespace }: ProcessName): string {
  if (namespace === 0 || namespace === namespaceOf('/proc/self')) return `/proc/${id}`;
  const innermostId = new RegExp(`^NSpid:.*\\s${id}$`, 'm');
  const isWanted = (directory: string): boolean =>
    namespaceOf(directory) === namespace && innermostId.test(contentOf(`${directory}/status`));
  const directories = orElse(() => readdirSync('/proc'), []).map((entry) => `/proc/${entry}`);
  return directories.find(isWanted) ?? '';
}

/** The freezer of cgroup v2 makes its processes look as if they were sleeping. */
function isInFrozenCgroup(directory: string): boolean {
  const group = /^0::(.*)/m.exec(contentOf(`${directory}/cgroup`))?.[1];
  if (group === undefined) return false;
  return cgroupRoots.some((root) => /^frozen 1/m.test(contentOf(`${root}${group}/cgroup.events`)));
}

function namespaceOf(directory: string): number {
  return orElse(() => statSync(`${directory}/ns/pid`).ino, 0);
}

function contentOf(path: string): string {
  return orElse(() => readFileSync(path, 'utf8'), '');
}

/** An entry in /proc can vanish at any moment, or be hidden from this user. */
function orElse<Value>(read: () => Value, fallback: Value): Value {
  try {
    return read();
  } catch {
    return fallback;
  }
}
