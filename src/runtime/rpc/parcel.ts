/**
 * Wraps an argument, result or stream item that carries bytes, adding its size and the buffers to
 * transfer. The other thread receives the bare value, without this wrapper.
 */
export class Parcel<Value> {
  readonly value: Value;
  /** The amount of flow control credit that the parcel consumes when it is sent on a stream. */
  readonly sizeBytes: number;
  /**
   * Buffers within the value that are transferred to the other thread instead of copied. This
   * thread cannot use them afterwards.
   */
  readonly moves: readonly ArrayBuffer[];

  constructor(value: Value, sizeBytes: number, moves: readonly ArrayBuffer[] = []) {
    this.value = value;
    this.sizeBytes = sizeBytes;
    this.moves = moves;
  }
}

/**
 * @param isOwn whether the caller has exclusive ownership of the underlying buffer. If not, the
 * bytes are copied now, since they may be a view of memory that this thread still uses.
 */
export function parcelOfBytes(bytes: Uint8Array, isOwn: boolean): Parcel<Uint8Array> {
  const isWhole = bytes.length === bytes.buffer.byteLength;
  const own = isOwn && isWhole ? bytes : new Uint8Array(bytes);
  return new Parcel(own, own.length, [own.buffer as ArrayBuffer]);
}
