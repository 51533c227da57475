import { unreachable } from '../../base/assert.ts';
import type { HeldFile } from '../../protocol/held-file.ts';
import type { Settlement } from '../../raft/events.ts';
import type { StateMachine } from '../../raft/ports.ts';
import { SnapshotBorrower, SnapshotLender } from './snapshot-stream.ts';
import type { ThreadChannel } from './thread-channel.ts';
import {
  type AppliedBatch,
  type FromNode,
  type FromRaft,
  type ToRaft,
  unbatchApplied,
} from './thread-messages.ts';
import type { ThreadRequests } from './thread-requests.ts';

/** How long the report about applied entries may wait for other messages. */
const reportWithinMs = 25;

/** What Raft drives on the main thread. */
export interface DrivenByRaft extends StateMachine {
  /** The outcome of a request: see `RaftRequests`. */
  settle(settlement: Settlement): void;
}

/** Drives the state machine on the main thread, in the order in which Raft drives it on the Raft thread. */
export class MachineEnd {
  readonly #channel: ThreadChannel<ToRaft, FromRaft>;
  readonly #requests: ThreadRequests;
  readonly #machine: DrivenByRaft;
  readonly #lender: SnapshotLender;
  readonly #borrower: SnapshotBorrower;
  #restoring = 0;
  /** Bytes of entries that the machine keeps until a snapshot is restored. */
  #heldBytes = 0;
  /** Bytes of applied entries that the Raft thread has not heard of. */
  #unreportedBytes = 0;
  #closed = false;
  readonly #addReport = (): void => {
    this.#channel.add({ type: 'applied', bytes: this.#unreportedBytes });
    this.#unreportedBytes = 0;
  };

  constructor(
    channel: ThreadChannel<ToRaft, FromRaft>,
    requests: ThreadRequests,
    machine: DrivenByRaft,
  ) {
    this.#channel = channel;
    this.#requests = requests;
    this.#machine = machine;
    this.#lender = new SnapshotLender(
      (message, transfer) => channel.post({ type: 'mainSnapshot', message }, transfer),
      true,
    );
    this.#borrower = new SnapshotBorrower((message) =>
      channel.post({ type: 'raftSnapshot', message }),
    );
  }

  receive(message: FromNode): void {
    if (this.#closed) return;
    switch (message.type) {
      case 'apply':
        this.#apply(message);
        return;
      case 'transition':
        if (message.transition.state !== 'leader') this.#requests.decided(Number.POSITIVE_INFINITY);
        this.#machine.transition(message.transition);
        return;
      case 'takeSnapshot':
        this.#takeSnapshot(message.request);
        return;
      case 'restore':
        return void this.#restore(message);
      case 'filed': {
        const { changes, snapshot } = message;
        const release = this.#borrower.releaseOf(changes);
        const filed = this.#lender.lent(snapshot)?.filed;
        if (filed === undefined) release();
        else filed({ ...changes, release });
        return;
      }
      case 'settle':
        if (message.settlement.outcome === 'refused') {
          this.#requests.decided(message.settlement.ticket);
        }
        this.#machine.settle(message.settlement);
        return;
      case 'raftSnapshot':
        this.#borrower.receive(message.message);
        return;
      case 'mainSnapshot':
        this.#lender.receive(message.message);
        return;
      default:
        unreachable(message);
        return;
    }
  }

  /** The Raft thread has ended: drives the machine no more, and releases the snapshots that were lent. */
  close(): void {
    this.#closed = true;
    this.#lender.close();
  }

  #apply(batch: AppliedBatch): void {
    const bytes = batch.data.byteLength;
    // Entries of other servers have ticket 0.
    const ticket = batch.tickets.findLast((one) => one > 0);
    if (ticket !== undefined) this.#requests.decided(ticket);
    this.#machine.apply(unbatchApplied(batch));
    if (this.#restoring > 0) this.#heldBytes += bytes;
    else this.#reportWithRoom(bytes);
  }

  /** The Raft thread takes no more from other servers while too much is not reported. */
  #reportWithRoom(bytes: number): void {
    const room = bytes === 0 ? undefined : this.#machine.untilCapacity?.();
    if (room === undefined) this.#reportApplied(bytes);
    else void room.then(() => this.#closed || this.#reportApplied(bytes));
  }

  #reportApplied(bytes: number): void {
    if (bytes === 0) return;
    this.#unreportedBytes += bytes;
    this.#channel.postLater(this.#addReport, reportWithinMs);
  }

  /** Pins the present state. The Raft thread reads its bytes later. */
  #takeSnapshot(request: number): void {
    const data = this.#machine.takeSnapshot();
    const snapshot = this.#lender.lend(data);
    const { places, sizeBytes } = data;
    const described = { sizeBytes, knowsChanges: data.changesSince !== undefined, places };
    this.#channel.post({ type: 'snapshotReady', request, snapshot, ...described });
  }

  async #restore(message: Extract<FromNode, { type: 'restore' }>): Promise<void> {
    const { request, meta, snapshot, sizeBytes, knowsChanges } = message;
    const file = message.file && {
      ...message.file,
      release: this.#borrower.releaseOf(message.file),
    };
    let isHeld = false;
    const holdFile =
      file &&
      ((): HeldFile => {
        isHeld = true;
        return file;
      });
    let error: string | undefined;
    this.#restoring++;
    try {
      const data = this.#borrower.borrow(snapshot, sizeBytes, knowsChanges);
      await this.#machine.restore({ meta, data: { ...data, holdFile } });
    } catch (failure) {
      error = failure instanceof Error ? failure.message : String(failure);
    }
    if (!isHeld) file?.release();
    this.#restoring--;
    if (this.#closed) return;
    this.#channel.post({ type: 'restored', request, error });
    if (this.#restoring > 0) return;
    this.#reportApplied(this.#heldBytes);
    this.#heldBytes = 0;
  }
}
