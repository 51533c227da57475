import type { IncomingMessage } from 'node:http';
import { type Text, writeText } from '../../formats/long-text.ts';
import type { Identity } from '../../gateway/ports/access.ts';
import { giveWay } from '../../runtime/slices/time-slice.ts';
import { inUtf8 } from './body/charset.ts';
import { parseJson } from './body/json.ts';
import { readBody } from './body/read-body.ts';
import type { HeldMemory } from './held-memory.ts';
import type { Sender } from './login.ts';
import type { SafeResponse } from './safe-response.ts';
import { endTogether } from './together.ts';
import { untilRead } from './until-read.ts';

/** The texts in a path, by the names that the route gives them. */
export type Names = { readonly [name: string]: string | undefined };

const noParameters = new URLSearchParams();

/** The longest body of a request that has no SQL. Some of these requests need no login. */
const shortBody = { bytes: 64 * 1024, setting: 'this route' };

/** One request and its answer, as handlers of routes use them. */
export class Exchange {
  readonly request: IncomingMessage;
  readonly response: SafeResponse;
  /** The segments of the path that the route names. */
  readonly names: Names;
  /** The name and the rights of the client. */
  readonly identity: Identity;
  /** Undefined: the route needs no login. */
  readonly sender: Sender | undefined;
  /** Counts the body, what is made from it, and the answer. It is freed when the handler has ended. */
  readonly memory: HeldMemory;
  readonly #maxBodyBytes: number;
  #query: URLSearchParams | undefined;

  constructor(
    deps: Pick<Exchange, 'identity' | 'memory' | 'names' | 'request' | 'response' | 'sender'>,
    maxBodyBytes: number,
  ) {
    this.request = deps.request;
    this.response = deps.response;
    this.names = deps.names;
    this.identity = deps.identity;
    this.sender = deps.sender;
    this.memory = deps.memory;
    this.#maxBodyBytes = maxBodyBytes;
  }

  /** The parameters behind the question mark of the URL. */
  get query(): URLSearchParams {
    const { url = '' } = this.request;
    const start = url.indexOf('?');
    if (start < 0) return noParameters;
    this.#query ??= new URLSearchParams(url.slice(start));
    return this.#query;
  }

  /** The whole body of the request: see `inUtf8`. @throws HttpError when it is too large, or when the client has left */
  async body(
    limit = { bytes: this.#maxBodyBytes, setting: '--max-message-size' },
  ): Promise<Buffer> {
    const { memory, request } = this;
    return inUtf8(await readBody(request, limit, memory), request.headers, memory);
  }

  /** A body without SQL, as text. @throws HttpError */
  async shortText(): Promise<string> {
    return String(await this.body(shortBody));
  }

  /** A body without SQL, as the value of its JSON. @throws HttpError */
  async shortJson(): Promise<unknown> {
    return parseJson(await this.body(shortBody), this.memory);
  }

  /** Answers with a value as JSON. Integers that do not fit into a number become texts. */
  json(value: unknown, status = 200): void {
    const replacer = (_key: string, field: unknown): unknown => {
      if (typeof field !== 'bigint') return field;
      return Number.isSafeInteger(Number(field)) ? Number(field) : String(field);
    };
    this.send(`${JSON.stringify(value, replacer)}\n`, 'application/json', status);
  }

  /** Answers with a complete body. */
  send(body: string | Uint8Array, type: string, status = 200): void {
    const { response } = this;
    const length = Buffer.byteLength(body);
    response.writeHead(status, { 'content-type': type, 'content-length': length });
    endTogether(response, body, length === body.length ? 'latin1' : 'utf8');
  }

  /** Answers with a text of any length. A long one leaves as fast as the client reads it: wait for the promise. */
  sendText(text: Text, type: string): Promise<void> | void {
    return typeof text === 'string' ? this.send(text, type) : this.#sendPieces(text, type);
  }

  async #sendPieces(pieces: Text, type: string): Promise<void> {
    const { response } = this;
    response.writeHead(200, { 'content-type': type });
    const write = async (piece: string): Promise<void> => {
      if (!response.write(piece)) await untilRead(response);
      await giveWay(piece.length);
    };
    await writeText({ write }, pieces);
    response.end();
  }
}
