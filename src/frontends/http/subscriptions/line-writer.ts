import type { ServerResponse } from 'node:http';
import type { Subscriptions } from '../../../changes/live/subscriptions.ts';
import { yieldIfSliceExpired } from '../../../runtime/slices/time-slice.ts';
import type { Exchange } from '../exchange.ts';
import { HeldMemory } from '../held-memory.ts';
import type { HttpError } from '../http-error.ts';
import { untilDrained } from '../until-drained.ts';
import { acceptsEvents, errorJsonOf, eventStreamHeaders, jsonLinesHeaders } from './line-format.ts';

/**
 * Longer lines are written in chunks, with backpressure. Otherwise TLS would copy the whole line
 * for each client.
 */
const pieceBytes = 64 * 1024;
/** The fixed amount of work that each socket write counts as, in addition to the cost per byte. */
const writeWork = 2048;

/**
 * The long lines in flight, with the responses that are sending them. A line is accounted for once,
 * however many clients receive it.
 */
const longLines = new WeakMap<Buffer, { memory: HeldMemory; responses: Set<ServerResponse> }>();

/** The text that goes before and after a JSON value. */
export type Frame = readonly [opening: string, closing: string];

/** Writes JSON values as lines, or as server-sent events if the client asked for them. */
export class LineWriter {
  /** When the client stopped reading pending output. Undefined while it keeps up. */
  stalledSince: number | undefined;
  readonly #response: ServerResponse;
  readonly #shared: Subscriptions['shared'];
  readonly #sendsEvents: boolean;
  #isInsideLine = false;

  constructor({ request, response }: Exchange, shared: Subscriptions['shared']) {
    this.#response = response;
    this.#shared = shared;
    this.#sendsEvents = acceptsEvents(request);
  }

  /** See `Stream.frame`. */
  frame(id: string | undefined): Frame {
    const field = id === undefined ? '' : `id: ${id}\n`;
    return this.#sendsEvents ? [`${field}data: `, '\n\n'] : ['', '\n'];
  }

  /**
   * Writes one value, whose memory the caller accounts for. Resolves when `json` is no longer
   * needed and there is room for the next line.
   */
  async writeValue(json: Buffer, ended: AbortSignal): Promise<void> {
    const [opening, closing] = this.frame(undefined);
    // The tail of the line may stay in the socket's buffer after this call. Copy it, so that it
    // doesn't keep all of `json` alive.
    const endStart = json.length - (json.length % pieceBytes);
    const end = (...pieces: Buffer[]): Buffer =>
      Buffer.concat([...pieces, json.subarray(endStart), Buffer.from(closing)]);
    if (endStart === 0) return this.#write(end(Buffer.from(opening)), ended);
    await this.#writeInPieces(opening, json.subarray(0, endStart), ended);
    this.#isInsideLine = false;
    await this.#write(end(), ended);
  }

  /**
   * Writes values that are already framed. Resolves when there is room for more.
   * @throws HttpError if client memory is exhausted
   */
  async writeLines(lines: Buffer, ended: AbortSignal): Promise<void> {
    if (lines.length <= pieceBytes) return this.#write(lines, ended);
    const release = this.#hold(lines);
    try {
      await this.#writeInPieces('', lines, ended);
      this.#isInsideLine = false;
    } finally {
      release();
    }
  }

  /** Writes an empty line or an SSE comment, which readers ignore. */
  heartbeat(): void {
    if (this.#isInsideLine || this.stalledSince !== undefined) return;
    this.begin();
    this.#response.write(this.#sendsEvents ? ':\n\n' : '\n');
  }

  /**
   * Ends a response that has already started, with the error as its last line. A client that has
   * fallen behind is simply disconnected.
   */
  end(error: HttpError | undefined): void {
    const response = this.#response;
    if (this.#isInsideLine || this.stalledSince !== undefined) {
      response.destroy();
    } else if (error === undefined) {
      response.end();
    } else {
      const json = errorJsonOf(error);
      response.end(this.#sendsEvents ? `event: error\ndata: ${json}\n\n` : `${json}\n`);
    }
  }

  /** Sends the response headers, unless they have been sent already. */
  begin(): void {
    if (this.#response.headersSent) return;
    this.#response.writeHead(200, this.#sendsEvents ? eventStreamHeaders : jsonLinesHeaders);
  }

  async #writeInPieces(opening: string, bytes: Buffer, ended: AbortSignal): Promise<void> {
    this.#isInsideLine = true;
    if (opening !== '') await this.#write(opening, ended);
    for (let start = 0; start < bytes.length; start += pieceBytes) {
      await this.#write(bytes.subarray(start, start + pieceBytes), ended);
    }
  }

  async #write(piece: string | Buffer, ended: AbortSignal): Promise<void> {
    ended.throwIfAborted();
    this.begin();
    if (!this.#response.write(piece)) {
      this.stalledSince = this.#shared.clock.now();
      await untilDrained(this.#response, ended);
      this.stalledSince = undefined;
    }
    await yieldIfSliceExpired(writeWork + piece.length);
  }

  /** Charges a line to client memory, and returns a function that releases it. */
  #hold(line: Buffer): () => void {
    const held = longLines.get(line) ?? {
      memory: new HeldMemory(this.#shared.clientMemory),
      responses: new Set<ServerResponse>(),
    };
    const { memory, responses } = held;
    if (responses.size === 0) {
      memory.takeForRows(line.length);
      memory.onEviction = () => {
        for (const response of responses) response.destroy();
      };
      longLines.set(line, held);
    }
    responses.add(this.#response);
    return () => {
      responses.delete(this.#response);
      if (responses.size > 0) return;
      memory.free();
      longLines.delete(line);
    };
  }
}
