import { WireError } from '../base/errors.ts';
import { ByteQueue } from './byte-queue.ts';
import {
  type DecodedPeerHeader,
  decodePeerHeader,
  maxPeerHeaderBytes,
  messageOf,
  peerPreambleBytes,
} from './peer-codec.ts';
import type { WirePeerMessage } from './peer-messages.ts';

/** A message of a peer, or a chunk of a snapshot. */
export type PeerItem = WirePeerMessage | SnapshotChunk;

/** A chunk of the snapshot whose `installSnapshot` header came before. */
export interface SnapshotChunk {
  readonly kind: 'snapshotChunk';
  /** Empty only if the whole snapshot is empty. */
  readonly bytes: Buffer;
  /** True for the last chunk of a snapshot. */
  readonly last: boolean;
}

const noBytes = Buffer.alloc(0);

/**
 * Splits the bytes of a peer into messages. A message is returned when all its entries have arrived. The bytes of a
 * snapshot are returned as they arrive, because a snapshot may be too large for the memory.
 */
export class PeerFramer {
  readonly #queue = new ByteQueue();
  /** A header that has arrived, while its entries have not. */
  #waiting: DecodedPeerHeader | undefined;
  /** How many bytes of the current snapshot have not arrived; undefined when no snapshot is being received. */
  #snapshotBytes: number | undefined;

  /** How many bytes have arrived and are not returned yet. */
  get bufferedBytes(): number {
    return this.#queue.length;
  }

  /** Adds bytes that have arrived. The caller must not change them afterwards, because entries are not copied. */
  push(chunk: Buffer): void {
    this.#queue.push(chunk);
  }

  /**
   * Returns the next message or the next chunk of a snapshot; undefined when more bytes are needed.
   * @throws WireError when the bytes are not a message; the connection has to be closed
   */
  next(): PeerItem | undefined {
    if (this.#snapshotBytes !== undefined) return this.#nextChunk(this.#snapshotBytes);
    this.#waiting ??= this.#nextHeader();
    if (this.#waiting === undefined) return undefined;
    const { header, payloadBytes } = this.#waiting;
    if (this.#queue.length < payloadBytes) return undefined;
    this.#waiting = undefined;
    if (header.kind === 'installSnapshot') this.#snapshotBytes = header.dataSize;
    return messageOf(header, payloadBytes === 0 ? noBytes : this.#queue.take(payloadBytes));
  }

  #nextHeader(): DecodedPeerHeader | undefined {
    const preamble = this.#queue.peek(peerPreambleBytes);
    if (preamble === undefined) return undefined;
    // Servers since 1.12 use only 16 bits for the type.
    const type = preamble.readUInt16LE(0);
    const sizeBytes = preamble.readUInt32LE(8) + preamble.readUInt32LE(12) * 2 ** 32;
    if (sizeBytes === 0 || sizeBytes > maxPeerHeaderBytes) {
      throw new WireError(`a header of ${sizeBytes} bytes is not allowed`);
    }
    if (this.#queue.length < peerPreambleBytes + sizeBytes) return undefined;
    this.#queue.skip(peerPreambleBytes);
    return decodePeerHeader(type, this.#queue.take(sizeBytes));
  }

  #nextChunk(remaining: number): SnapshotChunk | undefined {
    if (remaining > 0 && this.#queue.length === 0) return undefined;
    const bytes = this.#queue.takeSome(remaining);
    const left = remaining - bytes.length;
    this.#snapshotBytes = left === 0 ? undefined : left;
    return { kind: 'snapshotChunk', bytes, last: left === 0 };
  }
}
