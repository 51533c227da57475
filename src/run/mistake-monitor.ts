import { UsageError } from '../base/errors.ts';
import type { MappedFile } from './mapped-file.ts';

const intervalMs = 1000;
/** A suspicious event is reported after this long, unless an innocent explanation has turned up. */
const graceMs = 3000;
/** A program may open its database late, but after this long the user should know that it has not. */
const warnAfterMs = 60_000;

const checkPath = 'check that --map names the path that it opens';
const ifRefused = 'If it reports "file is not a database", then';

/** What has happened to a placeholder. */
interface Suspicion {
  /** When it was read. */
  readonly reads: number[];
  /** When the sqlite3 shell has said that it only checked the file's type. Each excuses one read. */
  readonly probes: number[];
  /** Why the first reader may have lacked the extension. */
  cause?: string;
  isReadReported: boolean;
  isUnopenedReported: boolean;
}

/**
 * Warns when a program bypasses the cluster, and restores placeholders that it deletes. `warn` must drop
 * repeated messages.
 */
export class MistakeMonitor {
  readonly #files: readonly MappedFile[];
  readonly #suspicions: readonly Suspicion[];
  readonly #warn: (message: string) => void;
  readonly #explain: (path: string) => string;
  readonly #startedAt = performance.now();
  readonly #timer = setInterval(() => this.#check(performance.now()), intervalMs);
  /** The first database that the program has opened outside the cluster. */
  #unmapped: { readonly path: string; readonly at: number } | undefined;

  /** @param explain says why the extension is missing in a process that has this path open */
  constructor(
    files: readonly MappedFile[],
    warn: (message: string) => void,
    explain: (path: string) => string,
  ) {
    this.#files = files;
    this.#suspicions = files.map(() => ({
      reads: [],
      probes: [],
      isReadReported: false,
      isUnopenedReported: false,
    }));
    this.#warn = warn;
    this.#explain = explain;
  }

  /** Called when any process has read the placeholder with this index. */
  onRead(index: number): void {
    const [file, suspicion] = [this.#files[index], this.#suspicions[index]];
    if (file === undefined || suspicion === undefined) return;
    // The reader may be gone by the time we are sure of the mistake.
    if (suspicion.reads.length === 0 && !suspicion.isReadReported)
      suspicion.cause = this.#explain(file.path);
    suspicion.reads.push(performance.now());
  }

  /** Receives a message from native-aio/vfs/src/report.rs. */
  onReport([kind, ...lines]: readonly string[]): void {
    const text = lines.join('\n');
    if (kind === 'warning') this.#warn(text);
    else if (kind === 'unmapped') this.#unmapped ??= { path: text, at: performance.now() };
    else if (kind === 'probed') this.#suspicions[Number(text)]?.probes.push(performance.now());
  }

  /** Called when the program has exited, or could not be started. */
  stop(hasRun: boolean): void {
    clearInterval(this.#timer);
    this.#check(hasRun ? Number.POSITIVE_INFINITY : Number.NEGATIVE_INFINITY);
  }

  #check(now: number): void {
    const isIdle =
      now - this.#startedAt >= warnAfterMs && !this.#files.some(({ wasOpened }) => wasOpened);
    const other = now - (this.#unmapped?.at ?? now) >= graceMs ? this.#unmapped?.path : undefined;
    for (const [index, suspicion] of this.#suspicions.entries()) {
      const file = this.#files[index] as MappedFile;
      const wasRead = takeUnexcusedRead(suspicion, now);
      if (file.isDisturbed) this.#restore(file);
      if (wasRead && !suspicion.isReadReported) this.#warn(copyWarning(file, suspicion));
      suspicion.isReadReported ||= wasRead;
      if (file.wasOpened || suspicion.isUnopenedReported) continue;
      if (other !== undefined) {
        this.#warn(
          `the program has opened ${other}, which is not replicated, and not ${file.shown}: ${checkPath}`,
        );
      } else if (isIdle && !wasRead) {
        this.#warn(
          `the program has not opened ${file.shown} through dqlited: ${checkPath}. ${ifRefused} ${this.#explain(file.path)}`,
        );
      }
      suspicion.isUnopenedReported = other !== undefined || isIdle || wasRead;
    }
  }

  #restore(file: MappedFile): void {
    try {
      file.place();
      this.#warn(
        `${file.shown} was deleted, but it is only a placeholder: \`dqlited database drop ${file.database}\` deletes the data`,
      );
    } catch (error) {
      if (!(error instanceof UsageError)) throw error;
      this.#warn(error.message);
    }
  }
}

/** Forgets the events whose grace period is over, and returns true if they include a real read. */
function takeUnexcusedRead({ probes, reads }: Suspicion, now: number): boolean {
  const excused = Math.min(reads.length, probes.length);
  for (const times of [reads, probes]) times.splice(0, excused);
  const expire = (times: number[]) =>
    times.splice(0, times.filter((at) => now - at >= graceMs).length);
  expire(probes);
  return expire(reads).length > 0;
}

function copyWarning({ database, shown, wasOpened }: MappedFile, { cause }: Suspicion): string {
  const copy = `${shown} has been read as an ordinary file, but it is only a placeholder: a copy of it is not a backup, so use \`dqlited dump ${database}\``;
  const who = wasOpened ? 'A process' : 'The program';
  return `${copy}. ${who} has not opened it through dqlited. ${ifRefused} ${cause}`;
}
