import { createServer, type IncomingHttpHeaders } from 'node:http';
import { Socket } from 'node:net';
import { PassThrough } from 'node:stream';
import { memoize } from '../../../base/memoize.ts';
import type { RequestHead } from '../request-head.ts';

/**
 * The binding to llhttp, the parser of `node:http`. It is not a public API, but exists in Node.js
 * 20 to 26. Its callbacks are stored under numeric keys.
 */
interface Llhttp {
  [callback: number]: unknown;
  initialize(type: number, resource: object): void;
  /** Returns the number of bytes parsed. */
  execute(bytes: Buffer): number | Error;
  close(): void;
}

/** The class of Node's parsers. */
export interface LlhttpBinding {
  new (): Llhttp;
  readonly REQUEST: number;
  readonly kOnMessageBegin: number;
  readonly kOnHeaders: number;
  readonly kOnHeadersComplete: number;
  readonly kOnBody: number;
  readonly kOnMessageComplete: number;
}

/** The methods of ordinary requests, indexed by their values in `llhttp_method_t`. */
const methods = [undefined, 'GET', undefined, 'POST'] as const;

/** Headers that affect the framing, or that `node:http` treats specially. */
const specialHeaders: ReadonlySet<string> = new Set([
  'expect',
  'set-cookie',
  'transfer-encoding',
  'upgrade',
]);

/** V8 has to intern each new string that is used as a property name, so reuse the strings. */
const lowercaseName = memoize((name) => name.toLowerCase());

/** The head of an ordinary request, in which no header is repeated. */
class OrdinaryHead implements RequestHead {
  readonly method: string;
  readonly url: string;
  readonly headers: IncomingHttpHeaders;
  readonly socket: Socket;

  constructor(method: string, url: string, headers: IncomingHttpHeaders, socket: Socket) {
    this.method = method;
    this.url = url;
    this.headers = headers;
    this.socket = socket;
  }

  get rawHeaders(): string[] {
    return Object.entries(this.headers).flatMap(([name, value]) => [name, String(value)]);
  }
}

/**
 * Follows the requests on one connection with llhttp, for as long as they are ordinary.
 *
 * An ordinary request is an HTTP/1.1 GET or POST that keeps the connection alive, and has a `Host`
 * header, no repeated header and none of `specialHeaders`. This class never rejects a request. It
 * gives up on the connection, and leaves the verdict to `node:http`.
 */
export class RequestParser {
  /** False once anything but an ordinary request has arrived. The other fields are then stale. */
  isOrdinary = true;
  /** The number of requests that have begun. */
  requestCount = 0;
  /** Whether the last request is complete, and no other has begun. */
  isBetweenRequests = true;
  #head: RequestHead | undefined;
  #body: Buffer | undefined;
  readonly #llhttp: Llhttp | undefined;

  /** @param binding from `loadLlhttp`. Without it, no request counts as ordinary */
  constructor(binding: LlhttpBinding | undefined, socket: Socket) {
    if (binding === undefined) return;
    const llhttp = new binding();
    this.#llhttp = llhttp;
    // The limit on the size of the headers and the strictness default to those of `node:http`.
    llhttp.initialize(binding.REQUEST, {});
    llhttp[binding.kOnMessageBegin] = (): void => {
      this.requestCount++;
      this.isBetweenRequests = false;
      this.#head = undefined;
    };
    // This is called only if there are too many headers to pass at once.
    llhttp[binding.kOnHeaders] = (): void => {
      this.isOrdinary = false;
    };
    llhttp[binding.kOnHeadersComplete] = (
      major: number,
      minor: number,
      fields: readonly string[] | undefined,
      methodNumber: number,
      url: string | undefined,
      _status: unknown,
      _reason: unknown,
      isUpgrade: boolean,
      keepsAlive: boolean,
    ): number => {
      const method = methods[methodNumber];
      const isUsual = major === 1 && minor === 1 && keepsAlive && !isUpgrade;
      const headers = isUsual && fields !== undefined ? ordinaryHeaders(fields) : undefined;
      if (headers === undefined || url === undefined || method === undefined) {
        this.isOrdinary = false;
      } else {
        this.#head = new OrdinaryHead(method, url, headers, socket);
      }
      return 0;
    };
    llhttp[binding.kOnBody] = (piece: Buffer): void => {
      this.#body = piece;
    };
    llhttp[binding.kOnMessageComplete] = (): void => {
      this.isBetweenRequests = true;
    };
  }

  /** Parses the next bytes of the connection. */
  parse(bytes: Buffer): void {
    this.#head = undefined;
    this.#body = undefined;
    if (this.isOrdinary && this.#llhttp?.execute(bytes) !== bytes.length) this.isOrdinary = false;
  }

  /** Returns the head of the latest request, if the last call of `parse` completed it. */
  takeHead(): RequestHead | undefined {
    const head = this.#head;
    this.#head = undefined;
    return head;
  }

  /**
   * Returns the last piece of a body in the last call of `parse`. A call yields at most one piece
   * per request, because ordinary requests aren't chunked.
   */
  takeBody(): Buffer | undefined {
    const body = this.#body;
    this.#body = undefined;
    return body;
  }

  /** Frees the native parser. Call it once. */
  close(): void {
    this.isOrdinary = false;
    this.#llhttp?.close();
  }
}

/**
 * Returns the headers by their lowercase names, or undefined if they aren't ordinary.
 * @param fields alternating names and values
 */
function ordinaryHeaders(fields: readonly string[]): IncomingHttpHeaders | undefined {
  const headers: IncomingHttpHeaders = {};
  for (let i = 0; i < fields.length; i += 2) {
    const name = lowercaseName(fields[i] as string);
    // `in` also catches names such as `__proto__`.
    if (name in headers || specialHeaders.has(name) || name.includes(' ')) return undefined;
    headers[name] = fields[i + 1];
  }
  return headers.host === undefined ? undefined : headers;
}

/**
 * Returns the binding, or undefined if this Node.js release doesn't behave as the fast path expects.
 */
export function loadLlhttp(): LlhttpBinding | undefined {
  try {
    // Take the class from a connection, because the other ways to reach it are deprecated.
    const probe = new PassThrough() as PassThrough & { parser: Llhttp };
    let canReplay = false;
    const server = createServer(() => {
      canReplay = true;
    });
    server.emit('connection', probe);
    const binding = probe.parser.constructor as LlhttpBinding;
    // A replayed request must be reported synchronously, or it would be executed a second time.
    probe.emit('data', Buffer.from('GET / HTTP/1.1\r\nHost: a\r\n\r\n'));
    probe.destroy();
    if (!canReplay) return undefined;
    return passesSelfTest(new RequestParser(binding, new Socket())) ? binding : undefined;
  } catch {
    return undefined;
  }
}

/** Checks every assumption about the binding, so that a change in Node.js only costs speed. */
function passesSelfTest(parser: RequestParser): boolean {
  parser.parse(Buffer.from('POST /a HTTP/1.1\r\nHost: b\r\nContent-Length: 2\r\n\r\nc'));
  const head = parser.takeHead();
  const seen = [head?.method, head?.url, head?.headers.host, parser.takeBody()];
  const states = [parser.isBetweenRequests];
  parser.parse(Buffer.from('d'));
  seen.push(parser.takeBody());
  states.push(parser.isBetweenRequests);
  parser.parse(Buffer.from('G'));
  states.push(parser.isBetweenRequests, parser.requestCount === 2, parser.isOrdinary);
  parser.parse(Buffer.from('ET / HTTP/1.1\r\nHost: b\r\n\r\n'));
  seen.push(parser.takeHead()?.method);
  parser.parse(Buffer.from('GET / HTTP/1.1\r\nHost: b\r\nConnection: close\r\n\r\n'));
  states.push(parser.isOrdinary);
  parser.close();
  return `${seen} ${states}` === 'POST,/a,b,c,d,GET false,true,false,true,true,false';
}
