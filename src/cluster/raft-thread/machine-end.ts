import type { Settlement, Transition } from '../../raft/events.ts';
import type { SnapshotMeta } from '../../raft/types.ts';
import type { Channel } from '../../runtime/rpc/channel.ts';
import { borrowData, type LentData } from '../../runtime/rpc/lent-data.ts';
import type { Remote } from '../../runtime/rpc/remote.ts';
import type { CheckpointedMachine, HeldCheckpoint } from '../../vfs/checkpoint/checkpoint-port.ts';
import { borrowSnapshot, type LentSnapshot, lendSnapshot } from './lent-snapshot.ts';
import { type PackedEntries, unpackEntries } from './packed-entries.ts';
import { type Packed, unpackCheckpoint } from './packed-locations.ts';
import { type MachineService, type NodeService, services } from './services.ts';

/**
 * The main thread tells the Raft thread how many bytes of entries it has applied. That report may
 * be delayed by up to this long, so that it can piggyback on another message.
 */
const reportWithinMs = 25;

/** The object on the main thread that Raft drives. */
export type DrivenByRaft = CheckpointedMachine & Pick<MachineService, 'settle'>;

/**
 * Forwards Raft's calls from the Raft thread to the state machine on the main thread, preserving
 * their order.
 */
export class MachineEnd implements MachineService {
  readonly #channel: Channel;
  readonly #node: Remote<NodeService>;
  readonly #machine: DrivenByRaft;
  readonly #minReportBytes: number;
  #restoring = 0;
  /**
   * The size of the entries that the state machine is holding until a snapshot restore completes.
   */
  #heldBytes = 0;
  /** The size of the applied entries not yet reported to the Raft thread. */
  #unreportedBytes = 0;
  readonly #takeUnreported = (): number => {
    const bytes = this.#unreportedBytes;
    this.#unreportedBytes = 0;
    return bytes;
  };

  /** @param minReportBytes less than this is not worth waking the Raft thread for */
  constructor(channel: Channel, machine: DrivenByRaft, minReportBytes = 0) {
    this.#minReportBytes = minReportBytes;
    this.#channel = channel;
    this.#node = channel.remote(services.node);
    this.#machine = machine;
  }

  apply(entries: PackedEntries): void {
    const bytes = entries.weightBytes;
    this.#machine.apply(unpackEntries(entries));
    if (this.#restoring > 0) this.#heldBytes += bytes;
    else this.#reportWithCapacity(bytes);
  }

  transition(transition: Transition): void {
    this.#machine.transition(transition);
  }

  settle(settlement: Settlement): void {
    this.#machine.settle(settlement);
  }

  /** Pins the current state. The Raft thread reads its contents later. */
  takeSnapshot(): LentSnapshot {
    return lendSnapshot(this.#channel, this.#machine.takeSnapshot());
  }

  async restore(
    meta: SnapshotMeta,
    snapshot: LentSnapshot,
    checkpoint: LentData<Packed<HeldCheckpoint>> | undefined,
  ): Promise<void> {
    const data = borrowSnapshot(this.#channel, snapshot);
    const held = checkpoint && unpackCheckpoint(borrowData(this.#channel, checkpoint));
    this.#restoring++;
    try {
      await this.#machine.restore({ meta, data }, held);
    } finally {
      data.release();
      if (--this.#restoring === 0) {
        this.#report(this.#heldBytes);
        this.#heldBytes = 0;
      }
    }
  }

  /**
   * Reports applied bytes to the Raft thread, but only once the state machine has capacity for
   * more. This provides backpressure, because the Raft thread stops reading from peers while too
   * many bytes are unreported.
   */
  #reportWithCapacity(bytes: number): void {
    const capacity = bytes === 0 ? undefined : this.#machine.untilCapacity?.();
    if (capacity === undefined) this.#report(bytes);
    else void capacity.then(() => this.#report(bytes));
  }

  #report(bytes: number): void {
    if (bytes === 0) return;
    this.#unreportedBytes += bytes;
    if (this.#unreportedBytes < this.#minReportBytes) return;
    this.#node.tellLater('applied', this.#takeUnreported, reportWithinMs);
  }
}
