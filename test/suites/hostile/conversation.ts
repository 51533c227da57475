import { handshake, request, WireConnection } from '../../support/wire.ts';
import { describeResponse } from '../compat/describe.ts';

/** How long to wait for a response. */
const responseMs = 60_000;

/**
 * Sends `first` and then `messages`, waiting for the response to each message. Returns the last
 * response as a string.
 */
export async function lastResponse(
  port: number,
  first: Buffer,
  ...messages: readonly Buffer[]
): Promise<string> {
  const wire = await WireConnection.connect(port);
  try {
    wire.send(first);
    let response = messages.length === 0 ? await responseOf(wire) : '';
    for (const message of messages) {
      wire.send(message);
      response = await responseOf(wire);
      if (response === 'connection closed') break;
    }
    return response;
  } finally {
    wire.destroy();
  }
}

/** Waits for the final response to a request, since rows may span several messages. */
async function responseOf(wire: WireConnection): Promise<string> {
  for (;;) {
    const response = describeResponse(await wire.receive(responseMs));
    if (!response.startsWith('ROWS') || !response.endsWith('part')) return response;
  }
}

/** Connects, opens `database` and sends `messages`. Returns the last response as a string. */
export function lastResponseIn(
  port: number,
  database: string,
  ...messages: readonly Buffer[]
): Promise<string> {
  return lastResponse(port, handshake, request.open(database), ...messages);
}

/**
 * Checks that the server still works, by writing and reading a row on a new connection.
 * @throws Error if it does not
 */
export async function stillServes(port: number): Promise<void> {
  const insert = request.execSql('INSERT INTO alive VALUES (1)');
  const create = request.execSql('CREATE TABLE IF NOT EXISTS alive (n)');
  const written = await lastResponseIn(port, 'alive', create, insert);
  if (!written.startsWith('RESULT')) throw new Error(`the next write failed: ${written}`);
  const read = await lastResponseIn(port, 'alive', request.querySql('SELECT max(n) FROM alive'));
  if (read !== 'ROWS ["max(n)"] (1:1) done') {
    throw new Error(`the next query failed: ${read}`);
  }
}
