import { pageBytes } from '../protocol/commands.ts';
import type { WalFile } from './wal-file.ts';

/** The usual size of the log, as in SQLite. */
const checkpointFrames = 1000;

/** How long a checkpoint of the usual size delays updates for readers. A larger log waits longer. */
const patienceMs = 50;
const maxPatienceMs = 2000;

/** A log of this size is reported if readers prevent its checkpoint. */
const reportedBytes = 64e6;

/** Decides when to checkpoint, so that the log stays small even if readers always overlap. */
export class Checkpoints {
  readonly #report: (message: string) => void;
  #dueFrames = checkpointFrames;
  #hasReported = false;

  constructor(report: (message: string) => void) {
    this.#report = report;
  }

  /** Call this after each update, and without `isBusy` while there are none. */
  async consider(wal: WalFile, isBusy: boolean): Promise<void> {
    const { frames } = wal;
    const isDue = frames >= this.#dueFrames;
    if (frames === 0 || (isBusy && !isDue)) return;
    const ms = isDue ? Math.min((patienceMs * frames) / checkpointFrames, maxPatienceMs) : 0;
    if (await wal.checkpoint(ms)) {
      if (this.#hasReported) this.#report('the WAL is small again');
      this.#dueFrames = checkpointFrames;
      this.#hasReported = false;
    } else if (isDue) {
      this.#dueFrames = 2 * frames;
      if (frames * pageBytes < reportedBytes) return;
      const size = `${Math.round((frames * pageBytes) / 1e6)} MB`;
      this.#report(`warning: the WAL has ${size}, and grows until a reader ends its transaction`);
      this.#hasReported = true;
    }
  }
}
