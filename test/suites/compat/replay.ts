import { SqlConnection, WireFailure } from '../../support/sql-connection.ts';
import { type Received, WireConnection } from '../../support/wire.ts';
import { decodeRows } from '../../support/wire-rows.ts';
import { describeResponse, filesOf } from './describe.ts';
import { type Recorded, recordedAddress, substituted } from './recordings.ts';

/** A recorded response, and the response of the server under test. */
export interface Comparison {
  readonly case: string;
  readonly connection: string;
  /** Whether all bytes are equal, except those that `masked` hides. */
  readonly equal: boolean;
  readonly recorded: string;
  readonly actual: string;
  /** Whether an INTERRUPT stopped the query after fewer rows than in the recording. */
  readonly cutShort: boolean;
}

export interface ReplayTarget {
  readonly port: number;
  readonly address: string;
}

const handshakeBytes = 8;
const warnAfterMs = 10_000;
/** How long to wait when the recording has no response. */
const silenceMs = 300;
const interruptType = 10;
const emptyType = 8;
const notLeader = 10250;

/** The servers that stand in for the recorded ones. */
export interface Cast {
  /** Returns the port of the server that a recorded connection goes to. */
  portOf(connection: string): number;
  /** Maps each recorded address to the address that replaces it. */
  readonly addresses: ReadonlyMap<string, string>;
  /**
   * Called before each request is sent, to bring the servers into the recorded state. `expected` is
   * the recorded response.
   */
  before(request: Recorded, expected: Received | undefined): Promise<void>;
  /** How long to wait for a response. */
  readonly patienceMs: number;
  /** The cases in which the server is known to respond even if the recorded one stayed silent. */
  readonly casesWithResponse?: readonly string[];
}

/** Replays a recording of a single server against `target`. See `Cast` for `casesWithResponse`. */
export function replay(
  events: readonly Recorded[],
  target: ReplayTarget,
  casesWithResponse: readonly string[] = [],
): Promise<Comparison[]> {
  const from = recordedAddress(events);
  return replayOn(events, {
    portOf: () => target.port,
    addresses: new Map(from === undefined ? [] : [[from, target.address]]),
    before: async () => {},
    patienceMs: warnAfterMs,
    casesWithResponse,
  });
}

/**
 * Sends the recorded requests to the servers under test in order, and compares each response with
 * the recorded one. Server addresses are translated in both directions. `masked` defines which
 * bytes are ignored.
 */
export async function replayOn(events: readonly Recorded[], cast: Cast): Promise<Comparison[]> {
  const ours = events.map((event) => {
    const bytes = [...cast.addresses].reduce(
      (bytes, [from, to]) => substituted(bytes, from, to),
      event.bytes,
    );
    return { ...event, bytes };
  });
  const player = new Player(cast);
  try {
    for (const [i, event] of ours.entries()) {
      if (event.direction === 'c2s' && event.bytes.length > handshakeBytes) {
        const response = ours
          .slice(i)
          .find((one) => one.direction === 's2c' && one.connection === event.connection);
        await cast.before(event, response && expectation(response));
      }
      await player.play(event);
    }
  } finally {
    player.end();
  }
  return player.comparisons;
}

interface Played {
  readonly wire: WireConnection;
  /** Whether an INTERRUPT was sent and its EMPTY response is still outstanding. */
  interrupted: boolean;
  /**
   * The EMPTY response that acknowledges an INTERRUPT, if the server sent it at a point where the
   * recording still has rows.
   */
  early: Received | undefined;
  database: string | undefined;
}

class Player {
  readonly comparisons: Comparison[] = [];
  readonly #cast: Cast;
  readonly #connections = new Map<string, Played>();

  constructor(cast: Cast) {
    this.#cast = cast;
  }

  end(): void {
    for (const { wire } of this.#connections.values()) wire.destroy();
  }

  async play(event: Recorded): Promise<void> {
    if (event.direction === 'c2s') {
      if (event.bytes.length === 0) await this.#close(event);
      else await this.#send(event);
      return;
    }
    const expected = expectation(event);
    if (expected !== undefined) await this.#compare(event, expected);
  }

  async #send(event: Recorded): Promise<void> {
    let connection = this.#connections.get(event.connection);
    if (connection === undefined) {
      const wire = await WireConnection.connect(this.#cast.portOf(event.connection));
      connection = { wire, interrupted: false, early: undefined, database: undefined };
      this.#connections.set(event.connection, connection);
    }
    const type = event.bytes.length > 8 ? event.bytes.readUInt8(4) : -1;
    if (type === interruptType) connection.interrupted = true;
    if (type === 3) connection.database = event.bytes.toString('latin1', 8).split('\0')[0];
    connection.wire.send(event.bytes);
  }

  /** Closes the connection, and waits until the server has released its write lock. */
  async #close({ connection: label }: Recorded): Promise<void> {
    const connection = this.#connections.get(label);
    this.#connections.delete(label);
    connection?.wire.destroy();
    if (connection?.database === undefined || this.#connections.size === 0) return;
    await untilWritable(this.#cast.portOf(label), connection.database);
  }

  async #compare(event: Recorded, expected: Received): Promise<void> {
    const connection = this.#connections.get(event.connection);
    if (connection === undefined) throw new Error(`nothing was sent on ${event.connection}`);
    const actual = connection.early ?? (await this.#next(connection, event, expected));
    const cutShort = connection.interrupted && typeOf(actual) === emptyType;
    const isEnd = typeOf(expected) === emptyType;
    connection.early = cutShort && !isEnd ? actual : undefined;
    if (isEnd) connection.interrupted = false;
    this.comparisons.push({
      case: event.name,
      connection: event.connection,
      equal: isSame(expected, actual),
      recorded: describeResponse(this.#asRecorded(expected)),
      actual: describeResponse(this.#asRecorded(actual)),
      cutShort: cutShort && !isEnd,
    });
  }

  /**
   * Substitutes the recorded addresses into a response, because the real ones vary from run to run.
   */
  #asRecorded(received: Received): Received {
    if (received.kind !== 'message') return received;
    const bytes = [...this.#cast.addresses].reduce(
      (bytes, [recorded, ours]) => substituted(bytes, ours, recorded),
      received.bytes,
    );
    return { kind: 'message', bytes };
  }

  #next(connection: Played, { name }: Recorded, expected: Received): Promise<Received> {
    const staysSilent = expected.kind === 'silent' && !this.#cast.casesWithResponse?.includes(name);
    return connection.wire.receive(staysSilent ? silenceMs : this.#cast.patienceMs);
  }
}

/**
 * Returns what the client should receive according to the recording, or undefined for events that
 * concern only the server process.
 */
export function expectation({ bytes, note }: Recorded): Received | undefined {
  if (bytes.length > 0) return { kind: 'message', bytes };
  if (note.startsWith('SERVER CLOSED')) return { kind: 'closed' };
  if (note.startsWith('NO RESPONSE')) return { kind: 'silent' };
  return undefined;
}

function typeOf(received: Received): number {
  return received.kind === 'message' ? received.bytes.readUInt8(4) : -1;
}

/** Returns whether two responses are equal, ignoring the bytes that `masked` hides. */
export function isSame(expected: Received, actual: Received): boolean {
  if (expected.kind !== 'message' || actual.kind !== 'message')
    return expected.kind === actual.kind;
  return masked(expected.bytes).equals(masked(actual.bytes));
}

/**
 * Masks the bytes of a response that differ even between servers of the same version: blob padding,
 * and the pages in a DUMP.
 */
export function masked(message: Buffer): Buffer {
  switch (message.readUInt8(4)) {
    case 7:
      return withoutBlobPadding(message);
    case 9:
      return withoutPages(message);
    default:
      return message;
  }
}

function withoutBlobPadding(message: Buffer): Buffer {
  const copy = Buffer.from(message);
  const body = copy.subarray(8);
  for (const [from, to] of decodeRows(body).paddings) body.fill(0, from, to);
  return copy;
}

/**
 * Keeps only what is independent of the SQLite version: the file names and sizes, and the database
 * header.
 */
function withoutPages(message: Buffer): Buffer {
  const parts: Buffer[] = [message.subarray(0, 8)];
  for (const { name, bytes } of filesOf(message.subarray(8))) {
    const head = Buffer.from(bytes.subarray(0, name.endsWith('-wal') ? 16 : 100));
    if (head.length === 100) {
      head.fill(0, 24, 28);
      head.fill(0, 92, 100);
    }
    parts.push(Buffer.from(`${name} ${bytes.length}`), head);
  }
  return Buffer.concat(parts);
}

/**
 * Waits until the write lock of `database` is free. Also returns if the server is not the leader,
 * because only a leader holds write locks.
 */
async function untilWritable(port: number, database: string): Promise<void> {
  for (;;) {
    const failure = await lockAndRelease(port, database);
    if (failure === undefined || failure.code === notLeader) return;
    if (failure.message !== 'database is locked') throw failure;
  }
}

async function lockAndRelease(port: number, database: string): Promise<WireFailure | undefined> {
  let connection: SqlConnection | undefined;
  try {
    connection = await SqlConnection.open(port, database);
    await connection.exec('BEGIN IMMEDIATE');
    await connection.exec('ROLLBACK');
    return undefined;
  } catch (error) {
    if (error instanceof WireFailure) return error;
    throw error;
  } finally {
    connection?.close();
  }
}
