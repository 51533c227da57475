import type { ServerResponse } from 'node:http';
import { Writable } from 'node:stream';
import { HttpError } from './http-error.ts';
import { type Spool, SpoolFile } from './spool.ts';
import { untilDrained } from './until-read.ts';

type Callback = (error?: Error | null) => void;

/** The unit of disk I/O. A smaller body stays in memory. */
const BLOCK_BYTES = 256 * 1024;

/**
 * Collects a response body, and sends it with a `Content-Length` once it is complete.
 *
 * HTTP/1.0, which nginx speaks to its upstreams by default, has no chunks. A streamed body would
 * end where the connection closes, and so look complete after a failure. Resetting the connection
 * is no remedy: a killed process doesn't do it, and TCP proxies and Unix sockets don't pass it on.
 */
export class SpooledBody extends Writable {
  readonly #response: ServerResponse;
  readonly #file: SpoolFile;
  #tail: Buffer[] = [];
  #tailBytes = 0;

  constructor(response: ServerResponse, spool: Spool) {
    super();
    this.#response = response;
    this.#file = new SpoolFile(spool);
    response.once('close', () => this.destroy());
    if (response.destroyed) this.destroy();
  }

  get sizeBytes(): number {
    return this.#file.sizeBytes + this.#tailBytes;
  }

  override _write(bytes: Buffer, _encoding: BufferEncoding, done: Callback): void {
    this.#tail.push(bytes);
    this.#tailBytes += bytes.length;
    if (this.#tailBytes < BLOCK_BYTES) done();
    else void this.#file.append(this.#takeTail()).then((fits) => done(fits ? null : noSpace()));
  }

  override _final(done: Callback): void {
    this.#send().then(() => done(), done);
  }

  override _destroy(error: Error | null, done: Callback): void {
    this.#file.close();
    done(error);
  }

  #takeTail(): Buffer {
    this.#tailBytes = 0;
    return Buffer.concat(this.#tail.splice(0));
  }

  async #send(): Promise<void> {
    const response = this.#response;
    const fileBytes = this.#file.sizeBytes;
    response.setHeader('content-length', this.sizeBytes);
    for (let offset = 0; offset < fileBytes; offset += BLOCK_BYTES) {
      const block = await this.#file.read(offset, Math.min(BLOCK_BYTES, fileBytes - offset));
      if (!response.write(block)) await untilDrained(response);
    }
    response.end(this.#takeTail());
  }
}

function noSpace(): HttpError {
  const message =
    'an HTTP/1.0 response is stored before it is sent, and this one does not fit on the disk or within --max-temporary-size: use HTTP/1.1 (in nginx, "proxy_http_version 1.1"); any write in the request may have been committed';
  return new HttpError(507, 'RESPONSE_TOO_LARGE', message);
}
