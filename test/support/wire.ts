import { connect, type Socket } from 'node:net';
import { type ConnectionOptions, connect as connectSecurely } from 'node:tls';

/**
 * An independent implementation of the wire protocol, for tests. It shares no code with
 * `src/protocol`, so a bug there cannot cancel itself out. docs/wire-protocol.md describes the
 * messages.
 */

/** The result of `receive`. `silent` means that it timed out. */
export type Received =
  | { readonly kind: 'message'; readonly bytes: Buffer }
  | { readonly kind: 'closed' }
  | { readonly kind: 'silent' };

/** The first 8 bytes that a client sends, which select protocol version 1. */
export const handshake = uint64(1);

const headerSize = 8;
const maximumWaitingBytes = 4 * 2 ** 30;

export function uint64(value: number | bigint): Buffer {
  const bytes = Buffer.alloc(8);
  bytes.writeBigUInt64LE(BigInt.asUintN(64, BigInt(value)));
  return bytes;
}

export function uint32(...values: number[]): Buffer {
  const bytes = Buffer.alloc(4 * values.length);
  values.forEach((value, i) => {
    bytes.writeUInt32LE(value >>> 0, 4 * i);
  });
  return bytes;
}

function paddedTo8(bytes: Buffer): Buffer {
  const rest = bytes.length % 8;
  return rest === 0 ? bytes : Buffer.concat([bytes, Buffer.alloc(8 - rest)]);
}

export function text(value: string): Buffer {
  return paddedTo8(Buffer.concat([Buffer.from(value), Buffer.from([0])]));
}

export function blob(value: Uint8Array): Buffer {
  return Buffer.concat([uint64(value.length), paddedTo8(Buffer.from(value))]);
}

/**
 * Builds a message with its header.
 * @param words the length to put in the header, for tests that send a wrong one
 */
export function frame(type: number, body: Buffer, schema = 0, words = body.length / 8): Buffer {
  const header = Buffer.alloc(headerSize);
  header.writeUInt32LE(words >>> 0, 0);
  header.writeUInt8(type, 4);
  header.writeUInt8(schema, 5);
  return Buffer.concat([header, body]);
}

/** A statement parameter. Integers are sent as INTEGER, and other numbers as FLOAT. */
export type Parameter = null | boolean | number | bigint | string | Buffer;

const typeCodes = { integer: 1, float: 2, text: 3, blob: 4, null: 5, boolean: 11 } as const;

function encodeParameter(value: Parameter): [code: number, bytes: Buffer] {
  if (value === null) return [typeCodes.null, uint64(0)];
  if (typeof value === 'boolean') return [typeCodes.boolean, uint64(value ? 1 : 0)];
  if (typeof value === 'bigint') return [typeCodes.integer, uint64(value)];
  if (typeof value === 'string') return [typeCodes.text, text(value)];
  if (typeof value !== 'number') return [typeCodes.blob, blob(value)];
  if (Number.isSafeInteger(value)) return [typeCodes.integer, uint64(value)];
  const bytes = Buffer.alloc(8);
  bytes.writeDoubleLE(value);
  return [typeCodes.float, bytes];
}

/** Encodes a request's parameters. The count takes one byte in schema 0, and four in schema 1. */
export function parameters(values: readonly Parameter[], schema = 0): Buffer {
  const encoded = values.map(encodeParameter);
  const count = schema === 0 ? Buffer.from([values.length]) : uint32(values.length);
  const codes = Buffer.from(encoded.map(([code]) => code));
  return Buffer.concat([
    paddedTo8(Buffer.concat([count, codes])),
    ...encoded.map(([, bytes]) => bytes),
  ]);
}

/**
 * Builders for every request. The database id is always 0, since a connection has only one
 * database.
 */
export const request = {
  leader: () => frame(0, uint64(0)),
  newestEntry: () => frame(0, uint64(0), 128),
  accept: (maxStalenessMs: number, atLeast: number) =>
    frame(3, Buffer.concat([uint64(maxStalenessMs), uint64(atLeast)]), 128),
  client: (id = 0) => frame(1, uint64(id)),
  open: (name: string, flags = 0n) =>
    frame(3, Buffer.concat([text(name), uint64(flags), text('volatile')])),
  prepare: (sql: string, schema = 0) => frame(4, Buffer.concat([uint64(0), text(sql)]), schema),
  script: (sql: string) => frame(4, Buffer.concat([uint64(0), text(sql)]), 129),
  exec: (statement: number, values: readonly Parameter[] = []) =>
    frame(5, Buffer.concat([uint32(0, statement), parameters(values)])),
  query: (statement: number, values: readonly Parameter[] = []) =>
    frame(6, Buffer.concat([uint32(0, statement), parameters(values)])),
  finalize: (statement: number) => frame(7, uint32(0, statement)),
  execSql: (sql: string, values: readonly Parameter[] = []) =>
    frame(8, Buffer.concat([uint64(0), text(sql), parameters(values)])),
  querySql: (sql: string, values: readonly Parameter[] = []) =>
    frame(9, Buffer.concat([uint64(0), text(sql), parameters(values)])),
  interrupt: () => frame(10, uint64(0)),
  add: (id: number, address: string) => frame(12, Buffer.concat([uint64(id), text(address)])),
  assign: (id: number, role: number) => frame(13, Buffer.concat([uint64(id), uint64(role)])),
  remove: (id: number) => frame(14, uint64(id)),
  dump: (name: string) => frame(15, text(name)),
  cluster: (format = 1) => frame(16, uint64(format)),
  transfer: (id: number) => frame(17, uint64(id)),
  describe: (format = 0) => frame(18, uint64(format)),
  weight: (weight: number) => frame(19, uint64(weight)),
} as const;

/** A connection that sends arbitrary bytes, and splits the bytes that it receives into messages. */
export class WireConnection {
  readonly socket: Socket;
  /**
   * Received chunks that `receive` has not returned yet. They are concatenated once a message is
   * complete.
   */
  #chunks: Buffer[] = [];
  #waitingBytes = 0;
  #ended = false;
  #wake: () => void = () => {};

  private constructor(socket: Socket) {
    this.socket = socket;
    socket.setNoDelay(true);
    socket.on('data', (bytes: Buffer) => {
      this.#chunks.push(bytes);
      this.#waitingBytes += bytes.length;
      if (this.#waitingBytes > maximumWaitingBytes) socket.destroy();
      this.#wake();
    });
    socket.on('error', () => {});
    socket.on('close', () => this.#end());
    socket.on('end', () => this.#end());
  }

  /** Connects to 127.0.0.1 with TLS and sends nothing. */
  static secure(port: number, options: ConnectionOptions): Promise<WireConnection> {
    return new Promise((resolve, reject) => {
      const socket = connectSecurely({ ...options, port, host: '127.0.0.1' });
      socket.once('error', reject);
      socket.once('secureConnect', () => {
        socket.off('error', reject);
        resolve(new WireConnection(socket));
      });
    });
  }

  /** Connects to 127.0.0.1 and sends nothing. */
  static connect(port: number): Promise<WireConnection> {
    return new Promise((resolve, reject) => {
      const socket = connect({ port, host: '127.0.0.1' });
      socket.once('error', reject);
      socket.once('connect', () => {
        socket.off('error', reject);
        resolve(new WireConnection(socket));
      });
    });
  }

  send(bytes: Buffer): void {
    if (!this.socket.destroyed) this.socket.write(bytes);
  }

  /** Waits for the next message. */
  async receive(timeoutMs = 10_000): Promise<Received> {
    const deadline = performance.now() + timeoutMs;
    for (;;) {
      const message = this.#take();
      if (message !== undefined) return { kind: 'message', bytes: message };
      if (this.#ended) return { kind: 'closed' };
      const leftMs = deadline - performance.now();
      if (leftMs <= 0) return { kind: 'silent' };
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, leftMs);
        this.#wake = () => {
          clearTimeout(timer);
          resolve();
        };
      });
    }
  }

  /** Closes the connection immediately. */
  destroy(): void {
    this.socket.destroy();
  }

  #take(): Buffer | undefined {
    const size = this.#messageSize();
    if (size === undefined || this.#waitingBytes < size) return undefined;
    const all = this.#joined();
    this.#waitingBytes -= size;
    this.#chunks = this.#waitingBytes === 0 ? [] : [all.subarray(size)];
    return all.subarray(0, size);
  }

  /**
   * Returns the size of the next message including its header, or undefined until the header has
   * arrived.
   */
  #messageSize(): number | undefined {
    if (this.#waitingBytes < headerSize) return undefined;
    const first = this.#chunks[0];
    const head = first !== undefined && first.length >= headerSize ? first : this.#joined();
    return headerSize + head.readUInt32LE(0) * 8;
  }

  #joined(): Buffer {
    const all = this.#chunks.length === 1 ? this.#chunks[0] : undefined;
    if (all !== undefined) return all;
    const joined = Buffer.concat(this.#chunks);
    this.#chunks = [joined];
    return joined;
  }

  #end(): void {
    this.#ended = true;
    this.#wake();
  }
}
