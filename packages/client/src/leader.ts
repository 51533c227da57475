import { anySignal } from '../../../src/base/signals.ts';
import type { ResponseOf } from '../../../src/protocol/responses.ts';
import { Connection } from './connection.ts';
import { pause, untilAborted } from './deadline.ts';
import { ClientError, NoLeaderError } from './errors.ts';
import { type Dial, refusalOf } from './socket.ts';

/** The pause after the first search. Each pause is twice as long as the one before, up to LONGEST_PAUSE_MS. */
const FIRST_PAUSE_MS = 20;
/** A failover takes 300 ms or more, so the client finds the new leader soon enough with this pause. */
const LONGEST_PAUSE_MS = 250;
/** A server that does not answer in this time is asked again in the next search. */
const ATTEMPT_TIMEOUT_MS = 5000;
/**
 * A voter answers only when it knows the next leader. Another server may have said meanwhile that it knows none, and lead now: so all are
 * asked again after this time.
 */
const ASK_AGAIN_MS = 1000;
/** While the server that another one has named does not answer, the other one is asked again this often. */
const RECHECK_MS = 100;
/** A server that has just lost the leadership may name a server that names another server. */
const MAX_REDIRECTS = 3;

const NO_ADDRESS = 'the option `servers` needs at least one address';

/** The addresses of the servers of a cluster. The list grows when the leader names its members. */
export class ServerList {
  readonly #given: readonly string[];
  readonly #dial: Dial | undefined;
  #members: readonly string[] = [];
  #lastLeader: string | undefined;

  /** @param dial see `openSocket` */
  constructor(given: readonly string[], dial?: Dial) {
    this.#given = given;
    this.#dial = dial;
  }

  /** The last leader, then the voters, then the other members, then the addresses that the caller has given. */
  get addresses(): string[] {
    const last = this.#lastLeader === undefined ? [] : [this.#lastLeader];
    return [...new Set([...last, ...this.#members, ...this.#given])];
  }

  /** Connects to one server. */
  connect(address: string, signal: AbortSignal): Promise<Connection> {
    return Connection.open(address, signal, this.#dial);
  }

  /** Remembers the leader and the members that it has named. */
  learn(leader: string, members: ResponseOf<'servers'>['servers']): void {
    this.#lastLeader = leader;
    const voters = members.filter(({ role }) => role === 'voter');
    const others = members.filter(({ role }) => role !== 'voter');
    this.#members = [...voters, ...others].map(({ address }) => address);
  }
}

/**
 * How long a command of the command line searches while every server refuses the connection. A server that restarts accepts
 * connections again after half a second. A wrong address never works, and the user should soon see the error.
 */
export const REFUSED_FOR_MS = 1000;

/** Every server refuses the connection. Most often the address is wrong, or no server runs there. */
export class NoServerError extends NoLeaderError {
  constructor(refusals: readonly string[]) {
    super('noLeader', `no server answers at ${refusals.join(', ')}`);
  }
}

/** By address: what the server has answered to the question for the leader, or the error. */
type Answers = Map<string, string | Error>;

/**
 * Connects to the leader. Asks all servers at the same time which server leads. Tries again until the signal ends the search,
 * with longer and longer pauses. Adds the members that the leader names to `servers`.
 * @param refusedForMs how long to search while every server refuses the connection
 * @throws ClientError `noLeader` that tells the answer of each server, or `misuse` when no address can be used
 */
export async function connectToLeader(
  servers: ServerList,
  signal: AbortSignal | undefined,
  refusedForMs = Number.POSITIVE_INFINITY,
): Promise<Connection> {
  const startedAt = performance.now();
  let pauseMs = FIRST_PAUSE_MS;
  for (;;) {
    const answers: Answers = new Map();
    const leader = await askAll(servers, answers, signal);
    if (leader !== undefined) {
      const { servers: members } = await leader.ask(
        { kind: 'cluster', format: 1n },
        'servers',
        signal,
      );
      servers.learn(leader.address, members);
      return leader;
    }
    const errors = [...answers.values()].filter(isFinal);
    if (errors.length === answers.size) throw errors[0] ?? new ClientError('misuse', NO_ADDRESS);
    if (performance.now() - startedAt > refusedForMs && isRefusedByAll(answers)) {
      throw noLeader(answers, undefined);
    }
    try {
      await pause(pauseMs, signal);
    } catch (error) {
      throw noLeader(answers, error);
    }
    pauseMs = Math.min(2 * pauseMs, LONGEST_PAUSE_MS);
  }
}

/** Asks every server once. Returns the first connection to a server that says it leads; undefined when no server says so. */
async function askAll(
  servers: ServerList,
  answers: Answers,
  signal: AbortSignal | undefined,
): Promise<Connection | undefined> {
  const found = new AbortController();
  const attempt = AbortSignal.timeout(ATTEMPT_TIMEOUT_MS);
  const ended = anySignal([found.signal, attempt, ...(signal === undefined ? [] : [signal])]);
  const { addresses } = servers;
  for (const address of addresses) answers.set(address, 'no answer');
  const attempts = addresses.map((address) => askOne(servers, address, answers, ended));
  let again: NodeJS.Timeout | undefined;
  const failed = (): void => {
    if (!found.signal.aborted) again ??= setTimeout(() => found.abort(), ASK_AGAIN_MS);
  };
  for (const one of attempts) one.catch(failed);
  let winner: Connection | undefined;
  try {
    winner = await untilAborted(Promise.any(attempts), signal);
  } catch (error) {
    if (!(error instanceof AggregateError)) throw noLeader(answers, error);
  } finally {
    found.abort();
    clearTimeout(again);
    // Several attempts may have reached the leader. Only the first connection is needed.
    for (const other of attempts) {
      other.then(
        (connection) => connection !== winner && connection.close(),
        () => {},
      );
    }
  }
  return winner;
}

/** Asks the server at `address`, then the server that it names, and so on. Rejects when none of them says that it leads. */
async function askOne(
  servers: ServerList,
  address: string,
  answers: Answers,
  signal: AbortSignal,
  redirects = 0,
): Promise<Connection> {
  const noteFailure = (error: Error): never => {
    if (!signal.aborted) answers.set(address, error);
    throw error;
  };
  const connection = await servers.connect(address, signal).catch(noteFailure);
  try {
    let named = await leaderNamedBy(connection, signal).catch(noteFailure);
    while (named !== address) {
      answers.set(address, named === '' ? 'knows no leader' : `names ${named}`);
      if (named === '' || redirects === MAX_REDIRECTS) {
        throw new ClientError('noLeader', `${address} leads to no leader`);
      }
      const next = named;
      const outcome = await followUnlessReplaced(connection, next, signal, (ended) =>
        askOne(servers, next, answers, ended, redirects + 1),
      );
      if (typeof outcome !== 'string') {
        connection.close();
        return outcome;
      }
      named = outcome;
    }
    return connection;
  } catch (error) {
    connection.close();
    throw error;
  }
}

/**
 * Follows the redirect to `named`, and resolves to the connection to the leader. A leader that hangs
 * accepts connections but never answers, so `referrer` is asked again meanwhile. If it names another
 * server first, the result is that address.
 */
async function followUnlessReplaced(
  referrer: Connection,
  named: string,
  signal: AbortSignal,
  follow: (signal: AbortSignal) => Promise<Connection>,
): Promise<Connection | string> {
  const decided = new AbortController();
  const ended = anySignal([signal, decided.signal]);
  const following = follow(ended);
  // The redirect is still good if the referrer fails.
  const replaced = otherLeaderThan(named, referrer, ended).catch(() => following);
  try {
    const outcome = await Promise.race([following, replaced]);
    if (typeof outcome === 'string') following.then((late) => late.close()).catch(() => {});
    return outcome;
  } finally {
    decided.abort();
  }
}

async function otherLeaderThan(
  named: string,
  referrer: Connection,
  signal: AbortSignal,
): Promise<string> {
  for (;;) {
    await pause(RECHECK_MS, signal);
    const present = await leaderNamedBy(referrer, signal);
    if (present !== named && present !== '') return present;
  }
}

/** The address of the leader, or an empty string if the server knows none. */
async function leaderNamedBy(connection: Connection, signal: AbortSignal): Promise<string> {
  const { address } = await connection.ask({ kind: 'leader', unused: 0n }, 'server', signal);
  return address;
}

/** The client cannot use the address, or the server does not let the client in. It does not help to ask again. */
function isFinal(answer: string | Error): boolean {
  return answer instanceof ClientError && (answer.code === 'misuse' || answer.code === 'refused');
}

function isRefusedByAll(answers: Answers): boolean {
  return [...answers.values()].every((answer) => refusalOf(answer) !== undefined);
}

function noLeader(answers: Answers, cause: unknown): Error {
  if (cause instanceof ClientError && cause.code === 'aborted') return cause;
  if (isRefusedByAll(answers)) {
    const refusals = [...answers].map(([address, answer]) => `${address} (${refusalOf(answer)})`);
    return new NoServerError(refusals);
  }
  const details = [...answers].map(([address, answer]) => {
    const text = answer instanceof Error ? (refusalOf(answer) ?? answer.message) : answer;
    return `${address}: ${text}`;
  });
  return new ClientError('noLeader', `found no leader (${details.join('; ')})`, { cause });
}
