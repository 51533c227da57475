import type { Socket } from 'node:net';
import { ClientError } from '../../packages/client/src/errors.ts';
import { connectionError } from '../../packages/client/src/socket.ts';
import { WireError } from '../base/errors.ts';
import type { Frame } from '../protocol/framer.ts';
import { textOfName } from '../protocol/kinds.ts';
import { decodeResponse, type Response, responseTable } from '../protocol/responses.ts';
import { wordBytes } from '../protocol/words.ts';

/** Only answers with files are longer. */
const MAX_ANSWER_BYTES = 64 * 1024;
/** The name of a file is the name of a database, which has 504 bytes at most, with or without `-wal`. */
const MAX_NAME_BYTES = 1024;

/** A file of a dump. `chunks` returns its bytes as they arrive. */
export interface DumpedFile {
  readonly name: string;
  readonly sizeBytes: number;
  readonly chunks: AsyncIterable<Buffer>;
}

/** Reads answers from a socket. An answer with files may be too long for the memory, so it is read in parts. */
export class DumpInput {
  readonly #chunks: AsyncIterator<Buffer>;
  readonly #address: string;
  #rest: Buffer = Buffer.alloc(0);

  constructor(socket: Socket, address: string) {
    this.#chunks = socket[Symbol.asyncIterator]() as AsyncIterator<Buffer>;
    this.#address = address;
  }

  /**
   * Reads an answer, or only the header of an answer with files. Returns its kind.
   * @throws ClientError with the code of a FAILURE
   */
  async answer(): Promise<Response['kind']> {
    const header = await this.#take(wordBytes);
    const bodyBytes = header.readUInt32LE(0) * wordBytes;
    const [type = 0, schema = 0] = [header[4], header[5]];
    const { checkedFiles, files } = responseTable;
    if (type === files.type) return schema === checkedFiles.schemas[0] ? 'checkedFiles' : 'files';
    if (bodyBytes > MAX_ANSWER_BYTES) throw this.unexpected();
    const answer = this.#decoded({ type, schema, body: await this.#take(bodyBytes) });
    if (answer === undefined) throw this.unexpected();
    if (answer.kind === 'failure') throw ClientError.ofFailure(answer.code, answer.message);
    return answer.kind;
  }

  /** The name and the size of the next file. */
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

  /** The bytes of a text, without the zero at its end. */
  async #text(): Promise<Buffer> {
    let text = Buffer.alloc(0);
    while (!text.includes(0)) {
      if (text.length > MAX_NAME_BYTES) throw this.unexpected();
      text = Buffer.concat([text, await this.#take(wordBytes)]);
    }
    return text.subarray(0, text.indexOf(0));
  }

  async *#content(sizeBytes: number): AsyncGenerator<Buffer> {
    let left = sizeBytes;
    while (left > 0) {
      if (this.#rest.length === 0) this.#rest = await this.#more();
      const chunk = this.#rest.subarray(0, left);
      this.#rest = this.#rest.subarray(chunk.length);
      left -= chunk.length;
      yield chunk;
    }
  }

  async #take(size: number): Promise<Buffer> {
    while (this.#rest.length < size) {
      this.#rest = Buffer.concat([this.#rest, await this.#more()]);
    }
    const taken = this.#rest.subarray(0, size);
    this.#rest = this.#rest.subarray(size);
    return taken;
  }

  async #more(): Promise<Buffer> {
    try {
      const { value, done } = await this.#chunks.next();
      if (done !== true) return value;
    } catch (error) {
      // When the signal is aborted, it destroys the socket with a ClientError.
      throw error instanceof ClientError ? error : connectionError(this.#address, error as Error);
    }
    throw new ClientError('connection', `${this.#address} closed the connection`);
  }

  unexpected(): ClientError {
    return new ClientError('protocol', `${this.#address} sent something else than a dump`);
  }
}
