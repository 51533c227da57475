import { request } from 'node:http';
import type { Random } from '../../../../src/base/random.ts';
import type { Servers } from '../servers.ts';

/** The environment in which a front end runs. */
export interface Place {
  readonly servers: Servers;
  readonly database: string;
  /** The `dqlited` under test. */
  readonly program: string;
  /** The random source that picks the server and the form of each request. */
  readonly random: Random;
  /** Adds a note to the transcript. */
  readonly note: (text: string) => void;
}

/** An HTTP response. A status of 0 means that no response arrived. */
export interface HttpResponse {
  readonly status: number;
  readonly body: string;
  /** False if the connection closed before the body was complete. */
  readonly isWhole: boolean;
}

/**
 * Posts to any server that accepts a connection, as a load balancer would.
 * @param isEnough returns true to close the connection while the body is still arriving
 */
export async function post(
  { servers, database, random, note }: Place,
  path: string,
  body: string | object,
  isEnough = (_: string) => false,
): Promise<HttpResponse> {
  const { addresses } = servers;
  for (let at = random.int(0, addresses.length - 1); ; at++) {
    const url = `http://${addresses[at % addresses.length]}/${database}${path}`;
    const response = await postTo(url, body, isEnough);
    if (response === undefined) continue;
    note(`to server ${(at % addresses.length) + 1}`);
    return response;
  }
}

/** Posts to one server. Resolves to undefined if the connection is refused. */
function postTo(url: string, body: string | object, isEnough: (text: string) => boolean) {
  const isText = typeof body === 'string';
  const type = isText ? 'text/plain' : 'application/json';
  // Like most clients, ask to keep the connection open.
  const headers = { connection: 'keep-alive', 'content-type': type };
  return new Promise<HttpResponse | undefined>((resolve) => {
    // Use a new connection: the server may have just closed an idle one, which would leave the
    // request in doubt although no fault was injected.
    const sent = request(url, { method: 'POST', headers, agent: false }, (response) => {
      let text = '';
      response.setEncoding('utf8').on('data', (piece) => {
        text += piece;
        if (isEnough(text)) response.destroy();
      });
      response.on('error', () => {});
      response.on('close', () =>
        resolve({ status: response.statusCode ?? 0, body: text, isWhole: response.complete }),
      );
    });
    sent.on('error', ({ code }: NodeJS.ErrnoException) =>
      resolve(code === 'ECONNREFUSED' ? undefined : { status: 0, body: '', isWhole: false }),
    );
    sent.end(isText ? body : JSON.stringify(body));
  });
}
