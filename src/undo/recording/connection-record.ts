import type { Annotation } from '../../protocol/annotation.ts';
import type { MainFile } from '../../vfs/files/main-file.ts';
import type { WriteTransaction } from '../../vfs/versions/write-transaction.ts';
import { emptyNote, ReuseRecorder } from './reuse-note.ts';
import type { RowWatcher } from './row-watcher.ts';

const blank = { text: emptyNote, isBlank: true };
const harmless: Annotation = { standsAlone: false, note: blank };
const destructive: Annotation = { standsAlone: true, note: blank };

/** Holds what has been recorded about the write transaction of one SQL connection. */
export class ConnectionRecord {
  /**
   * Whether a statement since the last commit may have deleted a row, or updated several. Such a
   * transaction gets a log entry of its own, so that an undo can reverse it alone.
   */
  isDestructive = false;
  readonly #file: MainFile;
  readonly #watcher: RowWatcher;
  /** The key ties a note to its transaction, however that ends. */
  readonly #reuse = new WeakMap<WriteTransaction, ReuseRecorder>();

  constructor(file: MainFile, watcher: RowWatcher) {
    this.#file = file;
    this.#watcher = watcher;
  }

  /** The reuse note of the open transaction, once that may have removed a row. */
  get reuse(): ReuseRecorder | undefined {
    const { transaction } = this.#file;
    return transaction && this.#reuse.get(transaction);
  }

  /** Returns `reuse`, which it starts if a write transaction is open. */
  startReuse(): ReuseRecorder | undefined {
    const { transaction } = this.#file;
    if (transaction && !this.#reuse.has(transaction))
      this.#reuse.set(transaction, new ReuseRecorder());
    return this.reuse;
  }

  /** Describes the transaction that is committing. */
  annotate(): Annotation {
    // A statement outside a transaction commits before its step has ended.
    const isDestructive = this.#watcher.takeDestructive() || this.isDestructive;
    this.isDestructive = false;
    const { reuse } = this;
    if (reuse === undefined || reuse.isEmpty) return isDestructive ? destructive : harmless;
    return { standsAlone: true, note: { text: reuse.text(), isBlank: false } };
  }
}
