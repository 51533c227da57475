// The control socket of the supervisor, whose other end is native-aio/vfs/supervisor/control.rs. Each
// line is a word and its argument.
//
// To the supervisor: `signal NUMBER` and `deadline MS`.
// From it: `started PID`, `failed ERRNO`, `stopped SIGNAL`, `signaled SIGNAL`, `killed`, `leftovers`,
// `read FILE_INDEX`, and `notify TEXT` and `report TEXT`, which pass on the program's datagrams with NUL
// in place of each line break.
// From its guard: `died`, if a signal has ended the supervisor.
// The last message is `gone`, from either, once no process of the program is left, or `detached CODE`
// if the remaining ones may keep running. We then close our side.

import { execFileSync, spawn } from 'node:child_process';
import type { Socket } from 'node:net';
import { constants, uptime } from 'node:os';
import { createInterface } from 'node:readline';
import { getSystemErrorMap } from 'node:util';
import { isStopped } from '../runtime/native/linux-system.ts';
import { findSupervisor, loadLauncherAddon } from '../runtime/native/sqlite-extension.ts';
import { type Inheritance, standardStreams } from './inheritance.ts';

export interface SupervisorOptions extends Inheritance {
  /** The first deadline. See `killAt`. Without one, a program that exits may leave processes behind. */
  readonly killAtMs: number | undefined;
  readonly warn: (message: string) => void;
  /** Receives the program's messages for systemd. */
  readonly onNotify: (assignments: string[]) => void;
  /** Receives the extension's messages. See native-aio/vfs/src/report.rs. */
  readonly onReport: (lines: string[]) => void;
  /** Called with the index of a mapped file whose placeholder has been read. */
  readonly onRead: (file: number) => void;
}

export interface Ending {
  /** The exit code, as a shell would report it. */
  readonly code: number;
  /** The signal that has ended the program, if one has. */
  readonly signal?: number | undefined;
  /** False if the program could not be executed. */
  readonly hasRun: boolean;
  /** True if the deadline has ended the program. */
  readonly wasKilled: boolean;
  /** False if some of the program's processes may still be running. */
  readonly isGone: boolean;
  /** True if some have been left alone. The supervisor removes the run directory after the last one. */
  readonly isDetached?: boolean;
}

/** The exit codes that shells use for a program that cannot be started. */
const shellCodes = { cannotExecute: 126, notFound: 127 } as const;
/** Shells report death by a signal as this number plus the signal's. */
export const signalBase = 128;
/** A SIGCONT that was sent right after a stop signal has reached the program within this time. */
const settleMs = 50;
/** `uptime` is rounded down to this. */
const uptimeTickMs = 10;

/**
 * One run of the program. Its parent is a small native process, which kills it and all its descendants
 * if this process dies, or at a deadline even if this process is frozen. Our own child is that
 * process's guard. See native-aio/vfs/supervisor/guard.rs.
 */
export class Supervisor {
  /** Resolves when the program and its descendants are gone or out of reach. Never rejects. */
  readonly ended: Promise<Ending>;
  /** The program's process, once it has been started. */
  processId: number | undefined;
  readonly #options: SupervisorOptions;
  readonly #control: Socket;
  #failure: string | undefined;
  #isMissing = false;
  #wasKilled = false;
  #hasDied = false;
  #isGone = false;
  #stopTimer: NodeJS.Timeout | undefined;
  #signal: number | undefined;
  #detachedCode: number | undefined;

  constructor(options: SupervisorOptions) {
    this.#options = options;
    const { blockedSignals, descriptors, ignoredSignals, killAtMs, maxFiles, words } = options;
    const open = new Set([...standardStreams, ...descriptors]);
    const inherited = Array.from({ length: Math.max(...open) + 1 }, (_, at) =>
      open.has(at) ? at : 'ignore',
    );
    const closedStreams = standardStreams
      .filter((stream) => !descriptors.includes(stream))
      .reduce((bits, stream) => bits | (1 << stream), 0);
    const settings = [
      inherited.length,
      killAtMs === undefined ? 'none' : wholeMs(killAtMs),
      [ignoredSignals, blockedSignals, maxFiles, closedStreams].join(),
    ];
    const child = spawn(findSupervisor(), [...settings.map(String), ...words], {
      env: options.environment,
      stdio: [...inherited, 'pipe'],
    });
    this.#control = child.stdio[inherited.length] as Socket;
    createInterface({ input: this.#control })
      .on('line', (line) => this.#receive(line))
      .on('error', () => {});
    this.#control.on('error', () => {});
    child.on('error', ({ message }) => {
      this.#failure = message;
    });
    this.ended = new Promise((resolve) =>
      child.on('close', (code, signal) => resolve(this.#ending(code, signal))),
    );
  }

  /** Sends a signal to the program, but not to its descendants. */
  signal(number: number): void {
    this.#control.write(`signal ${number}\n`);
  }

  /** Sets or moves the time, as in `bootTimeMs`, at which the program and its descendants are killed. */
  killAt(atMs: number): void {
    this.#control.write(`deadline ${wholeMs(atMs)}\n`);
  }

  #receive(line: string): void {
    const { onNotify, onRead, onReport, warn } = this.#options;
    const [word = ''] = line.split(' ', 1);
    const text = line.slice(word.length + 1);
    if (word === 'started') this.processId = Number(text);
    else if (word === 'stopped') this.#stopToo(Number(text));
    else if (word === 'signaled') this.#signal = Number(text);
    else if (word === 'killed') this.#wasKilled = true;
    else if (word === 'died') this.#hasDied = true;
    else if (word === 'notify') onNotify(text.split('\0'));
    else if (word === 'report') onReport(text.split('\0'));
    else if (word === 'read') onRead(Number(text));
    else if (word === 'gone') {
      this.#isGone = true;
      this.#control.end();
    } else if (word === 'detached') {
      this.#detachedCode = Number(text);
      this.#control.end();
      warn(
        'the program has exited, so the processes that it left behind lose access to the mapped files. A server must stay in the foreground',
      );
    } else if (word === 'leftovers') {
      warn(
        'the program has exited, so the processes that it left behind are being stopped. A server must stay in the foreground',
      );
    } else if (word === 'failed') {
      this.#isMissing = Number(text) === constants.errno.ENOENT;
      const description = getSystemErrorMap().get(-Number(text))?.[1] ?? `error ${text}`;
      this.#failure = this.#isMissing ? 'command not found' : description;
    }
  }

  /** A shell waits for this process, and must see that its job has stopped. */
  #stopToo(signal: number): void {
    // The program may have been continued since an earlier report, whose signal is then out of date.
    clearTimeout(this.#stopTimer);
    this.#stopTimer = setTimeout(() => {
      if (isStopped(this.processId)) loadLauncherAddon().takeDefaultAction(signal);
    }, settleMs);
  }

  #ending(code: number | null, signal: NodeJS.Signals | null): Ending {
    const { warn, words } = this.#options;
    if (this.#detachedCode !== undefined) {
      const code = this.#detachedCode;
      return { code, hasRun: true, wasKilled: false, isGone: false, isDetached: true };
    }
    if (this.#failure !== undefined) {
      warn(`cannot run "${words[0]}": ${this.#failure}`);
      const { cannotExecute, notFound } = shellCodes;
      const code = this.#isMissing ? notFound : cannotExecute;
      return { code, hasRun: false, wasKilled: false, isGone: true };
    }
    const isGone = this.#isGone;
    const hasDied = this.#hasDied || signal !== null;
    if (hasDied && isGone)
      warn("the program's supervisor was killed, so all the program's processes have been ended");
    else if (hasDied)
      warn("the program's supervisor was killed, and some of its processes may still be running");
    else if (!isGone) warn("some of the program's processes could not be killed");
    return {
      code: signal === null ? (code ?? 0) : signalBase + constants.signals[signal],
      signal: this.#signal,
      hasRun: true,
      wasKilled: this.#wasKilled && !hasDied,
      isGone,
    };
  }
}

function wholeMs(ms: number): number {
  return Math.min(Math.max(Math.floor(ms), 0), Number.MAX_SAFE_INTEGER);
}

let uptimeOffsetMs: number | undefined;

/**
 * Returns the time on CLOCK_BOOTTIME, which keeps counting while the machine is suspended. The result
 * may be slightly behind, but is never ahead.
 */
export function bootTimeMs(): number {
  uptimeOffsetMs ??= measureUptimeOffset();
  return Math.floor(uptime() * 1000) + uptimeOffsetMs;
}

/** Some containers count their uptime from their own start. */
function measureUptimeOffset(): number {
  const before = uptime() * 1000;
  const actual = Number(execFileSync(findSupervisor(), ['--now'], { encoding: 'utf8' }));
  const after = uptime() * 1000 + uptimeTickMs;
  return actual >= before - 1 && actual <= after ? 0 : Math.floor(actual - after);
}
