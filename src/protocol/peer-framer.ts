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

/** A peer message or a snapshot chunk. */
export type PeerItem = WirePeerMessage | SnapshotChunk;

/** A chunk of the snapshot announced by the preceding `installSnapshot` header. */
export interface SnapshotChunk {
  readonly kind: 'snapshotChunk';
  /** The bytes of this chunk. They are empty only if the whole snapshot is empty. */
  readonly bytes: Buffer;
  /** True for the last chunk of a snapshot. */
  readonly last: boolean;
}

const noBytes = Buffer.alloc(0);

/**
 * Splits a peer's byte stream into messages. A message is returned once all its entries have
 * arrived. Snapshots are streamed in chunks, because they may not fit in memory.
 */
export class PeerFramer {
  readonly #queue = new ByteQueue();
  /** A decoded header whose payload has not fully arrived. */
  #waiting: DecodedPeerHeader | undefined;
  /** The number of snapshot bytes still expected, or undefined if no snapshot is being received. */
  #snapshotBytes: number | undefined;

  /** The number of bytes received but not yet consumed. */
  get bufferedBytes(): number {
    return this.#queue.length;
  }

  /**
   * Appends received bytes. The caller must not modify them afterwards, because entries are not
   * copied.
   */
  push(chunk: Buffer): void {
    this.#queue.push(chunk);
  }

  /**
   * Returns the next message or snapshot chunk, or undefined if more data is needed.
   * @throws WireError if the data is malformed, in which case the connection must be closed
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
    // Since version 1.12, C servers use only 16 bits for the type.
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
