import { assert } from '../../base/assert.ts';
import type { FiledChanges } from '../../protocol/held-file.ts';
import type { Applied, Transition } from '../../raft/events.ts';
import type { StateMachine } from '../../raft/ports.ts';
import type { Snapshot, SnapshotData } from '../../raft/types.ts';
import type { SnapshotBorrower, SnapshotLender } from './snapshot-stream.ts';
import type { ThreadChannel } from './thread-channel.ts';
import { batchApplied, type FromRaft, type ToRaft } from './thread-messages.ts';

/** After a start there may be a long log to apply. The main thread applies the first part while this thread copies the next one. */
const mostBytesTogether = 8 * 1024 * 1024;

/** The state machine on the main thread, as the Raft thread sees it. Every call becomes a message, in order. */
export class RemoteMachine implements StateMachine {
  readonly #channel: ThreadChannel<FromRaft, ToRaft>;
  readonly #lender: SnapshotLender;
  readonly #borrower: SnapshotBorrower;
  readonly #handedOut: (bytes: number) => void;
  readonly #snapshots = new Map<number, RemoteSnapshot>();
  readonly #restores = new Map<number, (error: string | undefined) => void>();
  #lastRequest = 0;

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
    let from = 0;
    let bytes = 0;
    for (let at = 0; at < entries.length; at++) {
      bytes += entries[at]?.entry.data.length ?? 0;
      if (bytes < mostBytesTogether) continue;
      this.#apply(entries.slice(from, at + 1));
      this.#channel.flush();
      from = at + 1;
      bytes = 0;
    }
    if (from < entries.length) this.#apply(from === 0 ? entries : entries.slice(from));
  }

  #apply(entries: readonly Applied[]): void {
    const batch = batchApplied(entries);
    const { data } = batch;
    this.#handedOut(data.byteLength);
    // Clients wait for their own proposals. Nobody waits for the entries of another leader.
    if (batch.tickets.some((ticket) => ticket !== 0)) {
      this.#channel.add(batch, [data]);
      this.#channel.flush();
    } else this.#channel.postLater(batch, [data]);
  }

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
