import { request } from 'node:http';
import type { Random } from '../../../src/base/random.ts';
import type { Servers } from '../servers.ts';

/** What a front end works with. */
export interface Place {
  readonly servers: Servers;
  readonly database: string;
  /** The `dqlited` under test. */
  readonly program: string;
  /** Chooses among the servers, and among the forms that a request can have. */
  readonly random: Random;
  /** Adds a remark to the printed program. */
  readonly note: (text: string) => void;
}

/** An answer over HTTP. Status 0: there was none. */
export interface HttpAnswer {
  readonly status: number;
  readonly body: string;
  /** False: the connection ended before the body did. */
  readonly isWhole: boolean;
}

/**
 * Posts to any server that accepts a connection, as a load balancer would.
 * @param isEnough ends the connection while the body arrives
 */
export async function post(
  { servers, database, random, note }: Place,
  path: string,
  body: string | object,
  isEnough = (_: string) => false,
): Promise<HttpAnswer> {
  const { addresses } = servers;
  for (let at = random.int(0, addresses.length - 1); ; at++) {
    const url = `http://${addresses[at % addresses.length]}/${database}${path}`;
    const answer = await postTo(url, body, isEnough);
    if (answer === undefined) continue;
    note(`to server ${(at % addresses.length) + 1}`);
    return answer;
  }
}

/** Undefined: the server has refused the connection. */
function postTo(url: string, body: string | object, isEnough: (text: string) => boolean) {
  const isText = typeof body === 'string';
  const headers = { 'content-type': isText ? 'text/plain' : 'application/json' };
  return new Promise<HttpAnswer | undefined>((resolve) => {
    // A kept connection may be one that the server has just closed, and its request would be in doubt without a fault.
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
