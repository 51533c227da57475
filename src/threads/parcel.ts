/** An argument, a result or an item of a stream that carries bytes. The other thread gets only the value. */
export class Parcel<Value> {
  readonly value: Value;
  /** The credit that the parcel takes in a stream. */
  readonly sizeBytes: number;
  /** Memory of the value that moves to the other thread instead of being copied. This thread cannot use it afterwards. */
  readonly moves: readonly ArrayBuffer[];

  constructor(value: Value, sizeBytes: number, moves: readonly ArrayBuffer[] = []) {
    this.value = value;
    this.sizeBytes = sizeBytes;
    this.moves = moves;
  }
}

/** @param isOwn nobody else uses the memory of the bytes. Otherwise they are copied now: they may be a view of memory that this thread keeps. */
export function parcelOfBytes(bytes: Uint8Array, isOwn: boolean): Parcel<Uint8Array> {
  const isWhole = bytes.length === bytes.buffer.byteLength;
  const own = isOwn && isWhole ? bytes : new Uint8Array(bytes);
  return new Parcel(own, own.length, [own.buffer as ArrayBuffer]);
}
