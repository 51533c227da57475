import { assert } from '../../base/assert.ts';
import type { Index } from '../../base/ids.ts';
import type { FiledChanges } from '../../protocol/held-file.ts';
import type { Applied, Transition } from '../../raft/events.ts';
import type { StateMachine } from '../../raft/ports.ts';
import type { Snapshot, SnapshotData } from '../../raft/types.ts';
import type { SnapshotBorrower, SnapshotLender } from './snapshot-stream.ts';
import type { ThreadChannel } from './thread-channel.ts';
import { batchApplied, type FromRaft, type ToRaft } from './thread-messages.ts';

/** After a start there may be a long log to apply. The main thread applies the first part while this thread copies the next one. */
const mostBytesTogether = 8 * 1024 * 1024;

/**
 * Entries that no client waits for travel together, until they have waited for this time or have this size. To wake the main thread takes
 * much longer than to apply a small entry.
 */
const mostWaitingMs = 100;
const mostWaitingBytes = 1024 * 1024;

/** The state machine on the main thread, as the Raft thread sees it. The calls become messages, in their order. */
export class RemoteMachine implements StateMachine {
  readonly #channel: ThreadChannel<FromRaft, ToRaft>;
  readonly #lender: SnapshotLender;
  readonly #borrower: SnapshotBorrower;
  readonly #handedOut: (bytes: number) => void;
  readonly #snapshots = new Map<number, RemoteSnapshot>();
  readonly #restores = new Map<number, (error: string | undefined) => void>();
  #lastRequest = 0;
  /** Committed entries that are not on their way to the main thread yet. */
  #waiting: Applied[] = [];
  #waitingBytes = 0;
  #awaitedIndex = 0;

  /** @param handedOut called with the size of entries that were sent to the main thread */
  constructor(
    channel: ThreadChannel<FromRaft, ToRaft>,
    lender: SnapshotLender,
    borrower: SnapshotBorrower,
    handedOut: (bytes: number) => void,
  ) {
    this.#channel = channel;
    this.#lender = lender;
    this.#borrower = borrower;
    this.#handedOut = handedOut;
  }

  apply(entries: readonly Applied[]): void {
    let isAwaited = false;
    for (const applied of entries) {
      const { data, index } = applied.entry;
      isAwaited ||= applied.ticket !== undefined || index <= this.#awaitedIndex;
      this.#waiting.push(applied);
      this.#waitingBytes += data.length;
      if (this.#waitingBytes >= mostBytesTogether) this.#sendWaiting();
    }
    if (this.#waiting.length === 0) return;
    if (isAwaited || this.#waitingBytes >= mostWaitingBytes) this.#sendWaiting();
    else this.#channel.postLater(this.#addWaiting, mostWaitingMs);
  }

  /** A client waits until the machine has this entry, so the entries up to it do not wait for others. */
  awaits(index: Index): void {
    this.#awaitedIndex = Math.max(this.#awaitedIndex, index);
  }

  #sendWaiting(): void {
    this.#addWaiting();
    this.#channel.flush();
  }

  readonly #addWaiting = (): void => {
    if (this.#waiting.length === 0) return;
    const batch = batchApplied(this.#waiting);
    this.#waiting = [];
    this.#waitingBytes = 0;
    this.#handedOut(batch.data.byteLength);
    this.#channel.add(batch, [batch.data]);
  };

  transition(transition: Transition): void {
    this.#channel.post({ type: 'transition', transition });
  }

  /** Wait for `ready` of the result before you use its size and its chunks. */
  takeSnapshot(): RemoteSnapshot {
    const request = ++this.#lastRequest;
    const snapshot = new RemoteSnapshot();
    this.#snapshots.set(request, snapshot);
    this.#channel.post({ type: 'takeSnapshot', request });
    return snapshot;
  }

  restore({ meta, data }: Snapshot): Promise<void> {
    const request = ++this.#lastRequest;
    const { sizeBytes, changesSince } = data;
    const knowsChanges = changesSince !== undefined;
    // The caller releases the data when this resolves.
    const lent = { sizeBytes, chunks: () => data.chunks(), changesSince, release: () => {} };
    const snapshot = this.#lender.lend(lent);
    const file = this.#lender.lendFile(data);
    this.#channel.post({ type: 'restore', request, meta, snapshot, sizeBytes, knowsChanges, file });
    return new Promise((resolve, reject) => {
      this.#restores.set(request, (error) => {
        this.#lender.receive({ type: 'snapshotRelease', snapshot });
        if (error === undefined) resolve();
        else reject(new Error(error));
      });
    });
  }

  /** The machine has taken a snapshot. */
  snapshotReady(message: Extract<ToRaft, { type: 'snapshotReady' }>): void {
    const { request, snapshot, sizeBytes, knowsChanges, places } = message;
    const data = this.#borrower.borrow(snapshot, sizeBytes, knowsChanges);
    const filed = (filedChanges: FiledChanges): void => {
      const changes = this.#lender.lendChanges(filedChanges);
      this.#channel.post({ type: 'filed', snapshot, changes });
    };
    this.#snapshots.get(request)?.become({ ...data, places, filed });
    this.#snapshots.delete(request);
  }

  /** The machine has restored a snapshot, or failed. */
  restored({ request, error }: Extract<ToRaft, { type: 'restored' }>): void {
    this.#restores.get(request)?.(error);
    this.#restores.delete(request);
  }
}

/** A snapshot that the machine on the main thread takes. */
export class RemoteSnapshot implements SnapshotData {
  readonly ready: Promise<void>;
  #data: SnapshotData | undefined;
  #isReady: () => void = () => {};

  constructor() {
    this.ready = new Promise((resolve) => {
      this.#isReady = resolve;
    });
  }

  become(data: SnapshotData): void {
    this.#data = data;
    this.#isReady();
  }

  get sizeBytes(): number {
    return this.#taken().sizeBytes;
  }

  chunks(): AsyncIterable<Uint8Array> {
    return this.#taken().chunks();
  }

  get changesSince(): SnapshotData['changesSince'] {
    return this.#taken().changesSince;
  }

  get places(): SnapshotData['places'] {
    return this.#taken().places;
  }

  get filed(): SnapshotData['filed'] {
    return this.#taken().filed;
  }

  release(): void {
    void this.ready.then(() => this.#data?.release());
  }

  #taken(): SnapshotData {
    assert(this.#data !== undefined, 'wait for `ready` first');
    return this.#data;
  }
}
