import { isDeepStrictEqual } from 'node:util';
import t from 'tap';
import { DqliteError, WireError } from '../../../src/base/errors.ts';
import { type Frame, Framer } from '../../../src/protocol/framer.ts';
import { decodeParameters, encodeParameters } from '../../../src/protocol/parameters.ts';
import { decodeRequest, type Request, requests } from '../../../src/protocol/requests.ts';
import { olderResponses, responses } from '../../../src/protocol/responses.ts';
import { padded, Writer } from '../../../src/protocol/words.ts';
import { type Recorded, type RecordingSet, recording } from './recordings.ts';

const sets: readonly RecordingSet[] = ['master-1.18.6', 'debian-1.11.1'];
const topics = [
  '01-handshake',
  '02-session',
  '03-types',
  '04-batches',
  '05-errors',
  '06-framing',
  '07-busy-tx',
  '08-cluster',
  '09-write-quorum-loss',
  '10-assign-timeout',
  '11-crashes',
  '20-go-dqlite-v3',
  '21-shell-1.11.5',
  '22-go-dqlite-v3-redirect',
  '23-raft-connect',
];

/**
 * Recorded requests that are deliberately malformed. Each is the last request on its connection.
 */
const malformed = new Set([
  'handshake unknown 0',
  'handshake unknown 2',
  'body too short (PREPARE, 1 word)',
  'text without NUL',
  'OPEN truncated',
  'param header truncated',
  'open name of 505 bytes',
  'words=0',
  'words=0x20000000 (4 GiB)',
]);

/**
 * Messages that do not re-encode to the same bytes:
 * - `extra`: ignored words follow the last field. Some FAILURE responses from C servers start with
 *   stale bytes, so their real text looks like extra words.
 * - `padding`: the values are the same, but the padding holds stale bytes instead of zeros.
 */
const inexact = new Map<string, 'extra' | 'padding'>([
  ['02-session EXEC exec prepared, param omitted', 'extra'],
  ['06-framing LEADER extra trailing words are ignored', 'extra'],
  ['03-types ROWS values: blobs', 'padding'],
  ['03-types ROWS storage class decides, not decltype', 'padding'],
  ['20-go-dqlite-v3 EXEC_SQL EXEC_SQL', 'padding'],
  ['20-go-dqlite-v3 QUERY_SQL QUERY_SQL', 'padding'],
  ['20-go-dqlite-v3 EXEC EXEC', 'padding'],
  ['04-batches FAILURE error after first batch', 'extra'],
  ['04-batches FAILURE error in first batch', 'extra'],
  ['05-errors FAILURE query constraint failure (0 columns)', 'extra'],
  ['05-errors FAILURE query constraint failure (1 column)', 'extra'],
  ["05-errors FAILURE denied: VACUUM INTO 'x'", 'extra'],
  ['07-busy-tx FAILURE query after DROP', 'extra'],
  ['22-go-dqlite-v3-redirect FAILURE QUERY_SQL', 'extra'],
]);

const upperCased: { readonly [kind: string]: string } = {
  execSql: 'EXEC_SQL',
  querySql: 'QUERY_SQL',
};

/**
 * The expected message counts for each set of recordings. Checking them ensures that the test
 * cannot skip messages by accident.
 */
const expected = {
  'master-1.18.6': { requests: 493, responses: 517, unrecognized: 21, malformed: 9 },
  'debian-1.11.1': { requests: 432, responses: 434, unrecognized: 3, malformed: 8 },
} as const;

interface Tally {
  requests: number;
  responses: number;
  unrecognized: number;
  malformed: number;
  inexact: Set<string>;
  wrong: string[];
}

for (const set of sets) {
  t.test(`the recorded messages of ${set} can be decoded and encoded to the same bytes`, (t) => {
    const tally: Tally = {
      requests: 0,
      responses: 0,
      unrecognized: 0,
      malformed: 0,
      inexact: new Set(),
      wrong: [],
    };
    for (const topic of topics) replay(topic, recording(set, topic), tally);

    t.strictSame(tally.wrong, []);
    const { requests, responses, unrecognized, malformed } = tally;
    t.strictSame({ requests, responses, unrecognized, malformed }, expected[set]);
    const seen = [...inexact.keys()].filter((title) => tally.inexact.has(title));
    t.ok(seen.length >= 10, 'the messages in the list of inexact messages were seen');
    t.end();
  });
}

/** The state of one recorded connection. */
interface Connection {
  readonly client: Framer;
  readonly server: Framer;
  greeting: 'v1' | 'legacy' | undefined;
  clusterFormat: bigint;
  broken: boolean;
}

function replay(topic: string, recorded: readonly Recorded[], tally: Tally): void {
  const connections = new Map<string, Connection>();
  for (const { name, direction, bytes, connection: label } of recorded) {
    const connection = connections.get(label) ?? newConnection();
    connections.set(label, connection);
    if (connection.broken) continue;
    try {
      if (direction === 'c2s') replayRequest(topic, name, bytes, connection, tally);
      else replayResponse(topic, name, bytes, connection, tally);
    } catch (error) {
      if (!(error instanceof WireError || error instanceof DqliteError)) throw error;
      if (!malformed.has(name)) tally.wrong.push(`${topic} ${name}: ${error.message}`);
      tally.malformed++;
      connection.broken = true;
    }
  }
}

function newConnection(): Connection {
  const framers = { client: new Framer(), server: new Framer() };
  return { ...framers, greeting: undefined, clusterFormat: 1n, broken: false };
}

function replayRequest(
  topic: string,
  name: string,
  bytes: Buffer,
  connection: Connection,
  tally: Tally,
): void {
  const { client } = connection;
  client.push(bytes);
  connection.greeting ??= client.handshake();
  for (let frame = client.next(); frame !== undefined; frame = client.next()) {
    const request = decodeRequest(frame);
    if (request.kind === 'unrecognized') {
      tally.unrecognized++;
      continue;
    }
    tally.requests++;
    if (request.kind === 'cluster') connection.clusterFormat = request.format;
    const to = new Writer(1024);
    requests.write(to, request);
    const again = to.takeBytes();
    const title = upperCased[request.kind] ?? request.kind.toUpperCase();
    compare(`${topic} ${title} ${name}`, frame, again, withoutPadding(frame, request), tally);
    if (!sameParameters(request)) tally.wrong.push(`${topic} ${name}: parameters differ`);
  }
}

function replayResponse(
  topic: string,
  name: string,
  bytes: Buffer,
  connection: Connection,
  tally: Tally,
): void {
  const { server } = connection;
  server.push(bytes);
  for (let frame = server.next(); frame !== undefined; frame = server.next()) {
    tally.responses++;
    const { type, schema, body } = frame;
    const older =
      (type === 1 && connection.greeting === 'legacy') ||
      (type === 3 && connection.clusterFormat === 0n);
    const codec = older ? olderResponses : responses;
    const response = codec.decode(type, schema, body);
    if (response === undefined) {
      tally.wrong.push(`${topic} ${name}: unknown response ${type}/${schema}`);
      continue;
    }
    const to = new Writer(1024);
    codec.write(to, response as never);
    const again = to.takeBytes();
    const same = isDeepStrictEqual(codec.decode(type, schema, again.subarray(8)), response);
    if (!same) tally.wrong.push(`${topic} ${name}: the encoded message has other values`);
    const masked = response.kind === 'rows' ? again.subarray(8) : body;
    compare(`${topic} ${response.kind.toUpperCase()} ${name}`, frame, again, masked, tally);
  }
}

/**
 * Compares the re-encoded message with the recorded one. `masked` is the recorded body with its
 * padding zeroed, and is used only for messages that `inexact` marks as 'padding'.
 */
function compare(
  title: string,
  frame: Frame,
  again: Buffer,
  masked: Uint8Array,
  tally: Tally,
): void {
  const body = again.subarray(8);
  const sameHeader = again[4] === frame.type && again[5] === frame.schema;
  if (sameHeader && body.equals(frame.body)) return;
  tally.inexact.add(title);
  const reason = inexact.get(title);
  const isAllowed =
    (reason === 'extra' && body.equals(frame.body.subarray(0, body.length))) ||
    (reason === 'padding' && body.length === frame.body.length && body.equals(masked));
  if (!sameHeader || !isAllowed) tally.wrong.push(`${title}: ${frame.body.toString('hex')}`);
}

/** Returns the body with the padding after the parameter types zeroed. */
function withoutPadding(frame: Frame, request: Request): Buffer {
  if (!('parameters' in request)) return frame.body;
  const { types, values } = request.parameters;
  const used = (frame.schema === 0 ? 1 : 4) + types.length;
  const end = frame.body.length - values.length;
  return Buffer.from(frame.body).fill(0, end - (padded(used) - used), end);
}

function sameParameters(request: Request): boolean {
  if (!('parameters' in request) || request.parameters.types.some((code) => code > 11)) return true;
  try {
    const decoded = decodeParameters(request.parameters);
    const again = encodeParameters(decoded);
    return (
      isDeepStrictEqual(decodeParameters(again), decoded) &&
      Buffer.from(again.values).equals(request.parameters.values)
    );
  } catch (error) {
    // Some recorded requests deliberately have invalid types or values.
    return error instanceof WireError;
  }
}
