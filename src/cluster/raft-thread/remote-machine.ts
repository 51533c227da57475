import type { Index } from '../../base/ids.ts';
import type { Applied, Transition } from '../../raft/events.ts';
import type { StateMachine } from '../../raft/ports.ts';
import type { Snapshot, SnapshotData } from '../../raft/types.ts';
import type { Channel } from '../../runtime/rpc/channel.ts';
import { lendData } from '../../runtime/rpc/lent-data.ts';
import type { Parcel } from '../../runtime/rpc/parcel.ts';
import type { Remote } from '../../runtime/rpc/remote.ts';
import type { CheckpointStore } from '../../vfs/checkpoint/checkpoint-port.ts';
import { weightOf } from '../../vfs/checkpoint/sql-state-format.ts';
import { borrowSnapshot, lendSnapshot } from './lent-snapshot.ts';
import { type PackedEntries, packEntries } from './packed-entries.ts';
import { packCheckpoint } from './packed-locations.ts';
import { type MachineService, services } from './services.ts';

/**
 * The maximum size of one batch. When a long log is replayed at startup, this lets the main thread
 * apply one batch while this thread copies the next, and keeps its turns short.
 */
const maxBatchBytes = 2 * 1024 * 1024;

/**
 * Entries that no client is waiting for are batched up to this age or size, because waking the main
 * thread costs much more than applying a small entry.
 */
const maxWaitingMs = 100;
const maxWaitingBytes = 1024 * 1024;

/**
 * The Raft thread's proxy for the state machine on the main thread. Calls are forwarded as
 * messages, in order.
 */
export class RemoteMachine implements StateMachine {
  readonly #channel: Channel;
  readonly #main: Remote<MachineService>;
  readonly #handedOut: (bytes: number) => void;
  readonly #checkpoints: CheckpointStore | undefined;
  /** Committed entries that have not been sent to the main thread yet. */
  #waiting: Applied[] = [];
  #waitingBytes = 0;
  #awaitedIndex = 0;

  /** @param handedOut called with the size of the entries sent to the main thread */
  constructor(channel: Channel, handedOut: (bytes: number) => void, checkpoints?: CheckpointStore) {
    this.#checkpoints = checkpoints;
    this.#channel = channel;
    this.#main = channel.remote(services.machine);
    this.#handedOut = handedOut;
  }

  apply(entries: readonly Applied[]): void {
    let isAwaited = false;
    for (const applied of entries) {
      const { index } = applied.entry;
      isAwaited ||= applied.ticket !== undefined || index <= this.#awaitedIndex;
      this.#waiting.push(applied);
      this.#waitingBytes += weightOf(applied.entry);
      if (this.#waitingBytes >= maxBatchBytes) this.#sendWaiting();
    }
    if (this.#waiting.length === 0) return;
    if (isAwaited || this.#waitingBytes >= maxWaitingBytes) this.#sendWaiting();
    else this.#main.tellLater('apply', this.#takeWaiting, maxWaitingMs);
  }

  /**
   * Records that a client is waiting for this entry to be applied, so that entries up to it are
   * sent without batching.
   */
  awaits(index: Index): void {
    this.#awaitedIndex = Math.max(this.#awaitedIndex, index);
  }

  #sendWaiting(): void {
    const entries = this.#takeWaiting();
    if (entries !== undefined) this.#main.tellNow('apply', entries);
  }

  readonly #takeWaiting = (): Parcel<PackedEntries> | undefined => {
    if (this.#waiting.length === 0) return undefined;
    const entries = packEntries(this.#waiting);
    this.#waiting = [];
    this.#waitingBytes = 0;
    this.#handedOut(entries.value.weightBytes);
    return entries;
  };

  transition(transition: Transition): void {
    this.#main.tell('transition', transition);
  }

  async takeSnapshot(): Promise<SnapshotData> {
    return borrowSnapshot(this.#channel, await this.#main.call('takeSnapshot'));
  }

  restore({ meta, data }: Snapshot): Promise<void> {
    // Make `release` a no-op, because the caller releases the data once this promise resolves.
    const lent = { sizeBytes: data.sizeBytes, chunks: () => data.chunks(), release: () => {} };
    const held = this.#checkpoints?.holdCheckpoint(data);
    const checkpoint = held && lendData(this.#channel, packCheckpoint(held));
    return this.#main.call('restore', meta, lendSnapshot(this.#channel, lent), checkpoint);
  }
}
