import type { Socket } from 'node:net';
import { WireError } from '../base/errors.ts';
import type { Frame } from '../protocol/framer.ts';
import { textOfName } from '../protocol/kinds.ts';
import { decodeResponse, type Response, responseTable } from '../protocol/responses.ts';
import { wordBytes } from '../protocol/words.ts';
import { ClientError } from '../wire/client-error.ts';
import { connectionError } from '../wire/socket.ts';
import { SocketReader } from './socket-reader.ts';

/** The size limit for all responses except those that carry files. */
const maxResponseBytes = 64 * 1024;
/**
 * The size limit for the name of a file in a dump. It leaves ample room for the longest valid name,
 * which is a database name of 504 bytes plus a `-wal` suffix.
 */
const maxNameBytes = 1024;

/** The size of a file's chunks, except the last. It is a whole number of pages. */
const chunkBytes = 1024 ** 2;

/** One file in a dump. `chunks` yields its bytes as they arrive, in whole pages. */
export interface DumpedFile {
  readonly name: string;
  readonly sizeBytes: number;
  readonly chunks: AsyncIterable<Buffer>;
}

/** A server cannot send an error in the middle of a file, so it can only close the connection. */
const withinFile =
  ' during the dump, which it also does if it has lost a page (see `dqlited status`)';

/**
 * Reads responses from a socket. A response that carries files may not fit in memory, so it is
 * streamed.
 */
export class DumpInput {
  readonly #reader: SocketReader;
  readonly #address: string;

  constructor(socket: Socket, address: string) {
    this.#reader = new SocketReader(socket, 2 * chunkBytes);
    this.#address = address;
  }

  /**
   * Reads a response and returns its kind. If the response carries files, only its header is read.
   * @throws ClientError with the error code of a FAILURE response
   */
  async readResponse(): Promise<Response['kind']> {
    const header = await this.#take(wordBytes);
    const bodyBytes = header.readUInt32LE(0) * wordBytes;
    const [type = 0, schema = 0] = [header[4], header[5]];
    const { checkedFiles, files } = responseTable;
    if (type === files.type) return schema === checkedFiles.schemas[0] ? 'checkedFiles' : 'files';
    if (bodyBytes > maxResponseBytes) throw this.unexpected();
    const response = this.#decoded({ type, schema, body: await this.#take(bodyBytes) });
    if (response === undefined) throw this.unexpected();
    if (response.kind === 'failure') throw ClientError.ofFailure(response.code, response.message);
    return response.kind;
  }

  /** Reads the next file's name and size, and leaves its contents to be streamed. */
  async file(): Promise<DumpedFile> {
    const name = textOfName((await this.#text()).toString('latin1'));
    const sizeBytes = Number(await this.word());
    return { name, sizeBytes, chunks: this.#content(sizeBytes) };
  }

  #decoded(frame: Frame): Response | undefined {
    try {
      return decodeResponse(frame);
    } catch (error) {
      throw error instanceof WireError ? this.unexpected() : error;
    }
  }

  async word(): Promise<bigint> {
    return (await this.#take(wordBytes)).readBigUInt64LE(0);
  }

  /** Reads a NUL-terminated string, and returns its bytes without the terminator. */
  async #text(): Promise<Buffer> {
    let text = Buffer.alloc(0);
    while (!text.includes(0)) {
      if (text.length > maxNameBytes) throw this.unexpected();
      text = Buffer.concat([text, await this.#take(wordBytes)]);
    }
    return text.subarray(0, text.indexOf(0));
  }

  async *#content(sizeBytes: number): AsyncGenerator<Buffer> {
    for (let left = sizeBytes; left > 0; left -= chunkBytes) {
      yield await this.#take(Math.min(left, chunkBytes), withinFile);
    }
  }

  /** @param when completes the message of the error for a closed connection */
  async #take(sizeBytes: number, when = ''): Promise<Buffer> {
    try {
      const bytes = await this.#reader.read(sizeBytes);
      if (bytes !== undefined) return bytes;
    } catch (error) {
      // When the caller aborts the operation, the socket is destroyed with a ClientError. Rethrow
      // that error unchanged, and wrap any other as a connection error.
      throw error instanceof ClientError ? error : connectionError(this.#address, error as Error);
    }
    throw new ClientError('connection', `${this.#address} closed the connection${when}`);
  }

  unexpected(): ClientError {
    return new ClientError('protocol', `${this.#address} sent something other than a dump`);
  }
}
