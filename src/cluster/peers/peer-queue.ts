import { encodePeerMessage } from '../../protocol/peer-codec.ts';
import type { WirePeerMessage } from '../../protocol/peer-messages.ts';
import type { PeerLimits } from './peer-limits.ts';

interface Waiting {
  readonly kind: WirePeerMessage['kind'];
  readonly carriesEntries: boolean;
  readonly sizeBytes: number;
  /** Undefined after a newer message has replaced this one. */
  pieces: readonly Buffer[] | undefined;
}

/** Encoded messages that wait for one peer. The entries in them are not copied: the memory of an entry never changes. */
export class PeerQueue {
  readonly #limits: Pick<PeerLimits, 'queuedBytes' | 'queuedMessages'>;
  #waiting: Waiting[] = [];
  #heartbeat: Waiting | undefined;
  #bytes = 0;
  #holding = false;

  constructor(limits: Pick<PeerLimits, 'queuedBytes' | 'queuedMessages'>) {
    this.#limits = limits;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get length(): number {
    return this.#waiting.length;
  }

  /**
   * Adds a message. Returns false when the queue is full: the message is dropped.
   * @param isBlocked the peer has not taken the last write. Only then a new heartbeat replaces the one before: Raft sends several at once
   * when it needs the answer to each
   */
  push(message: WirePeerMessage, isBlocked: boolean): boolean {
    const carriesEntries = message.kind === 'appendEntries' && message.entries.length > 0;
    const isHeartbeat = message.kind === 'appendEntries' && !carriesEntries;
    if (this.#holding) this.#removeKind(message.kind);
    else if (isBlocked && isHeartbeat && this.#heartbeat !== undefined)
      this.#remove(this.#heartbeat);
    if (this.#waiting.length >= this.#limits.queuedMessages) return false;
    const pieces = encodePeerMessage(message);
    let sizeBytes = 0;
    for (const { length } of pieces) sizeBytes += length;
    // An empty queue takes any message. Otherwise a message longer than the limit could never leave.
    if (this.#bytes > 0 && this.#bytes + sizeBytes > this.#limits.queuedBytes) return false;
    const waiting = { kind: message.kind, carriesEntries, sizeBytes, pieces };
    this.#waiting.push(waiting);
    this.#bytes += sizeBytes;
    if (isHeartbeat) this.#heartbeat = waiting;
    return true;
  }

  /** Set this while no message can leave. Then the queue keeps only the newest message of each kind. */
  set holding(holding: boolean) {
    this.#holding = holding;
  }

  /**
   * Call this when messages may have been lost. The peer would refuse the entries that follow them. So this keeps only the
   * newest message of each kind, and no entries.
   */
  keepNewest(): void {
    const newest = new Map<string, Waiting>();
    for (const waiting of this.#waiting) {
      if (waiting.pieces === undefined || waiting.carriesEntries) continue;
      // A map keeps the place of a key, but the messages must keep their order.
      newest.delete(waiting.kind);
      newest.set(waiting.kind, waiting);
    }
    this.clear();
    for (const waiting of newest.values()) {
      this.#waiting.push(waiting);
      this.#bytes += waiting.sizeBytes;
      if (waiting.kind === 'appendEntries') this.#heartbeat = waiting;
    }
  }

  /** Removes the oldest messages and returns their bytes: at most `limitBytes`, but at least one message if there is one. */
  take(limitBytes: number): Buffer[] {
    const taken: Buffer[] = [];
    let bytes = 0;
    let count = 0;
    for (const waiting of this.#waiting) {
      const { pieces } = waiting;
      if (pieces !== undefined) {
        if (taken.length > 0 && bytes + waiting.sizeBytes > limitBytes) break;
        bytes += waiting.sizeBytes;
        for (const piece of pieces) taken.push(piece);
      }
      count++;
      if (waiting === this.#heartbeat) this.#heartbeat = undefined;
    }
    this.#waiting.splice(0, count);
    this.#bytes -= bytes;
    return taken;
  }

  clear(): void {
    this.#waiting = [];
    this.#heartbeat = undefined;
    this.#bytes = 0;
  }

  #removeKind(kind: Waiting['kind']): void {
    for (const waiting of this.#waiting) {
      if (waiting.kind === kind) this.#remove(waiting);
    }
    this.#waiting = this.#waiting.filter((waiting) => waiting.pieces !== undefined);
  }

  #remove(waiting: Waiting): void {
    if (waiting.pieces !== undefined) this.#bytes -= waiting.sizeBytes;
    waiting.pieces = undefined;
  }
}
