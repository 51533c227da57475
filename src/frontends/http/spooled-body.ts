import type { ServerResponse } from 'node:http';
import { Writable } from 'node:stream';
import { HttpError } from './http-error.ts';
import { type Spool, SpoolFile } from './spool.ts';
import { untilDrained } from './until-drained.ts';

type Callback = (error?: Error | null) => void;

/** The unit of disk I/O. A smaller body stays in memory. */
const blockBytes = 256 * 1024;

/**
 * Collects a response body, and sends it with a `Content-Length` once it is complete.
 *
 * HTTP/1.0, which nginx speaks to its upstreams by default, has no chunks. A streamed body would
 * end where the connection closes, and so look complete after a failure. Resetting the connection
 * is no remedy: a killed process doesn't do it, and TCP proxies and Unix sockets don't pass it on.
 *
 * A response that could be streamed should not be refused while there is room for it. Bodies may
 * therefore exceed --max-temporary-size by as much as they leave free on the disk, and continue in
 * memory if the disk is full.
 */
export class SpooledBody extends Writable {
  readonly #response: ServerResponse;
  readonly #spool: Spool;
  readonly #file: SpoolFile;
  #fileBytes = 0;
  /** The blocks that follow those in the file. */
  readonly #overflow: Buffer[] = [];
  #overflowBytes = 0;
  #tail: Buffer[] = [];
  #tailBytes = 0;

  constructor(response: ServerResponse, spool: Spool) {
    super();
    this.#response = response;
    this.#spool = spool;
    this.#file = new SpoolFile(spool);
    response.once('close', () => this.destroy());
    if (response.destroyed) this.destroy();
  }

  get sizeBytes(): number {
    return this.#fileBytes + this.#overflowBytes + this.#tailBytes;
  }

  override _write(bytes: Buffer, _encoding: BufferEncoding, done: Callback): void {
    this.#tail.push(bytes);
    this.#tailBytes += bytes.length;
    if (this.#tailBytes < blockBytes) done();
    else this.#store(this.#takeTail()).then(() => done(), done);
  }

  override _final(done: Callback): void {
    this.#send().then(() => done(), done);
  }

  override _destroy(error: Error | null, done: Callback): void {
    this.#file.close();
    this.#spool.freeMemoryBytes += this.#overflowBytes;
    done(error);
  }

  async #store(block: Buffer): Promise<void> {
    const spool = this.#spool;
    if (this.#overflowBytes === 0 && (await this.#file.append(block, spool.freeDiskBytes()))) {
      this.#fileBytes += block.length;
    } else if (!this.destroyed) {
      if (block.length > spool.freeMemoryBytes) throw noSpace();
      spool.freeMemoryBytes -= block.length;
      this.#overflowBytes += block.length;
      this.#overflow.push(block);
    }
  }

  #takeTail(): Buffer {
    this.#tailBytes = 0;
    return Buffer.concat(this.#tail.splice(0));
  }

  async #send(): Promise<void> {
    const response = this.#response;
    const fileBytes = this.#fileBytes;
    response.setHeader('content-length', this.sizeBytes);
    for (let offset = 0; offset < fileBytes; offset += blockBytes) {
      const block = await this.#file.read(offset, Math.min(blockBytes, fileBytes - offset));
      if (!response.write(block)) await untilDrained(response);
    }
    for (const block of this.#overflow) if (!response.write(block)) await untilDrained(response);
    response.end(this.#takeTail());
  }
}

function noSpace(): HttpError {
  const message =
    'an HTTP/1.0 response is stored before it is sent, and the disk has no room for this one: use HTTP/1.1 (in nginx, "proxy_http_version 1.1"); any write in the request may have been committed';
  return new HttpError(507, 'RESPONSE_TOO_LARGE', message);
}
