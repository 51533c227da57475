import { encodePeerMessage } from '../../protocol/peer-codec.ts';
import type { WirePeerMessage } from '../../protocol/peer-messages.ts';
import type { PeerLimits } from './peer-limits.ts';

interface Waiting {
  readonly kind: WirePeerMessage['kind'];
  readonly carriesEntries: boolean;
  readonly sizeBytes: number;
  /**
   * The encoded message, as a list of buffers. Undefined once a newer message has superseded this
   * one.
   */
  pieces: readonly Buffer[] | undefined;
}

/**
 * The queue of encoded messages for one peer. Their entries are not copied, because an entry's
 * buffer is immutable.
 */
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
   * Enqueues a message. Returns false and drops the message if the queue is full.
   * @param isBlocked whether the last write to the peer is still pending. If so, a new heartbeat
   * replaces the queued one. If not, all heartbeats are kept, because Raft sometimes sends several
   * at once and needs a response to each.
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
    // An empty queue accepts any message. Otherwise, one that exceeds the limit could never be
    // sent.
    if (this.#bytes > 0 && this.#bytes + sizeBytes > this.#limits.queuedBytes) return false;
    const waiting = { kind: message.kind, carriesEntries, sizeBytes, pieces };
    this.#waiting.push(waiting);
    this.#bytes += sizeBytes;
    if (isHeartbeat) this.#heartbeat = waiting;
    return true;
  }

  /**
   * Set this while nothing can be sent. The queue then keeps only the latest message of each kind.
   */
  set holding(holding: boolean) {
    this.#holding = holding;
  }

  /**
   * Keeps only the latest message of each kind, and drops all messages that carry log entries. Call
   * it when earlier messages may have been lost: the peer would then be missing some entries, and
   * would reject any later ones.
   */
  keepNewest(): void {
    const newest = new Map<string, Waiting>();
    for (const waiting of this.#waiting) {
      if (waiting.pieces === undefined || waiting.carriesEntries) continue;
      // Delete first, because a Map keeps an existing key's position and the messages must stay in
      // order.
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

  /**
   * Dequeues the oldest messages and returns their bytes, up to `limitBytes`. The first message is
   * returned even if it is larger.
   */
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
