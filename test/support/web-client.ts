import { once } from 'node:events';
import { type IncomingHttpHeaders, type OutgoingHttpHeaders, request } from 'node:http';
import { type RequestOptions, request as secureRequest } from 'node:https';
import { WebSocket } from 'ws';
import { statement } from './libsql.ts';

/** An HTTP response. */
export interface WebResponse {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
}

/**
 * Sends a request with arbitrary headers, including `Host`. Uses POST if there is a body, which is
 * sent as JSON unless it is a string.
 */
export async function ask(
  url: string,
  { body, token, ...options }: RequestOptions & { body?: unknown; token?: string | undefined } = {},
): Promise<WebResponse> {
  const headers = {
    // Like most clients.
    connection: 'keep-alive',
    ...(token && { authorization: `Bearer ${token}` }),
    ...(options.headers as OutgoingHttpHeaders),
  };
  const all = { method: body === undefined ? 'GET' : 'POST', agent: false, ...options, headers };
  const sent = (url.startsWith('https') ? secureRequest : request)(url, all);
  sent.end(typeof body === 'object' && !Buffer.isBuffer(body) ? JSON.stringify(body) : body);
  const [response] = await once(sent, 'response');
  let text = '';
  for await (const chunk of response.setEncoding('utf8')) text += chunk;
  return { status: response.statusCode, headers: response.headers, body: text };
}

// biome-ignore lint/suspicious/noExplicitAny: tests compare the responses with `match`
type Json = any;

/** A minimal libSQL client over a WebSocket. */
export class HranaSocket {
  readonly socket: WebSocket;
  /** Resolves to the close code and reason. */
  readonly closed: Promise<string>;
  readonly #waiting = new Map<unknown, (response: Json) => void>();
  #lastId = 0;

  /** @throws Error with the HTTP status if the server rejects the upgrade */
  static async open(
    url: string,
    options: object = {},
    protocols = ['hrana3'],
  ): Promise<HranaSocket> {
    const opened = new HranaSocket(new WebSocket(url, protocols, options));
    await once(opened.socket, 'open');
    return opened;
  }

  /** Like `open`, but also sends a hello and opens stream 1. */
  static async withStream(url: string, token?: string): Promise<HranaSocket> {
    const opened = await HranaSocket.open(url);
    await Promise.all([opened.hello(token), opened.request({ type: 'open_stream', stream_id: 1 })]);
    return opened;
  }

  private constructor(socket: WebSocket) {
    this.socket = socket;
    socket.on('error', () => {});
    this.closed = new Promise((resolve) =>
      socket.once('close', (code, reason) => resolve(`${code} ${reason}`)),
    );
    socket.on('message', (bytes) => {
      const message = JSON.parse(String(bytes));
      this.#waiting.get(message.request_id)?.(message.response ?? message.error ?? message);
    });
  }

  hello(jwt: string | null = null): Promise<Json> {
    return this.#send({ type: 'hello', jwt }, undefined);
  }

  /**
   * Sends a request, and resolves to its response or error, or to `{ closed }` if the socket closes
   * first.
   */
  request(request: object): Promise<Json> {
    const id = ++this.#lastId;
    return this.#send({ type: 'request', request_id: id, request }, id);
  }

  /** Runs a statement, and returns the first value of its result, or its error code. */
  async value(sql: string, stream = 1): Promise<Json> {
    const response = await this.request({
      type: 'execute',
      stream_id: stream,
      stmt: statement(sql),
    });
    return response.result === undefined
      ? (response.code ?? response)
      : response.result.rows[0]?.[0].value;
  }

  #send(message: object, id: unknown): Promise<Json> {
    this.socket.send(JSON.stringify(message));
    return new Promise((resolve) => {
      this.#waiting.set(id, resolve);
      void this.closed.then((closed) => resolve({ closed }));
    });
  }
}
