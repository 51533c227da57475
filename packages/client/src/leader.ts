import { hostOf } from '../../../src/base/address.ts';
import { anySignal } from '../../../src/base/signals.ts';
import type { ResponseOf } from '../../../src/protocol/responses.ts';
import { Connection } from './connection.ts';
import { pause, untilAborted } from './deadline.ts';
import { knownServersBehind, serversBehind } from './dialing/shared-names.ts';
import { ClientError, NoLeaderError } from './errors.ts';
import { type Dial, dialWithNode, refusalOf } from './socket.ts';

/**
 * The initial backoff between rounds of leader discovery. It doubles each round, up to
 * `maxPauseMs`.
 */
const firstPauseMs = 20;
/**
 * The maximum backoff between rounds of leader discovery. It is short compared with a failover,
 * which takes at least 300 ms, so the client still finds the new leader promptly.
 */
const maxPauseMs = 250;
/**
 * The timeout for one round of leader discovery. A server that does not respond in time is queried
 * again in the next round.
 */
const attemptTimeoutMs = 5000;
/**
 * Once one server has responded without naming a leader, leader discovery waits this long for the
 * other servers before it asks all of them again. Waiting indefinitely would be wrong: a voter
 * delays its response until it knows the new leader, and in the meantime the server that already
 * responded may itself have been elected.
 */
const askAgainMs = 1000;
/**
 * When a server names another server as the leader and that one does not respond, the first server
 * is asked again at this interval, in case it has learned of a new leader.
 */
const recheckMs = 100;
/**
 * The maximum number of redirects to follow. They can chain, because a recently deposed leader may
 * have stale information.
 */
const maxRedirects = 3;

const noAddress = 'the option `servers` needs at least one address';

/**
 * The known server addresses of a cluster: those given by the caller, plus the members reported by
 * the leader.
 */
export class ServerList {
  readonly #given: readonly string[];
  readonly #dial: Dial;
  #members: readonly string[] = [];
  #lastLeader: string | undefined;

  /** @param dial see `openSocket` */
  constructor(given: readonly string[], dial: Dial = dialWithNode) {
    this.#given = given;
    this.#dial = dial;
  }

  /**
   * All addresses in order of preference: the last known leader, voters, other members, and finally
   * those given by the caller.
   */
  get addresses(): string[] {
    const last = this.#lastLeader === undefined ? [] : [this.#lastLeader];
    return [...new Set([...last, ...this.#members, ...this.#given])];
  }

  /** The pinned addresses of the servers behind the caller's names, as of their last lookups. */
  get pinned(): string[] {
    const shared = this.#given.filter((address) => !this.#members.includes(address));
    return shared.flatMap((address) => knownServersBehind(address, this.#dial.resolver));
  }

  /** Returns the pinned addresses behind `address`, if it may stand for several servers. */
  async behind(address: string, signal: AbortSignal): Promise<string[]> {
    if (this.#members.includes(address)) return [];
    return serversBehind(address, this.#dial.resolver, signal);
  }

  /** Connects to one server. */
  connect(address: string, signal: AbortSignal): Promise<Connection> {
    return Connection.open(address, signal, this.#dial);
  }

  /** Records the current leader and the members that it reported. */
  learn(leader: string, members: ResponseOf<'servers'>['servers']): void {
    this.#lastLeader = leader;
    const voters = members.filter(({ role }) => role === 'voter');
    const others = members.filter(({ role }) => role !== 'voter');
    this.#members = [...voters, ...others].map(({ address }) => address);
    // Resolve the members' names now, in case DNS is down when the leader fails.
    for (const host of this.#members.flatMap((address) => hostOf(address) ?? [])) {
      this.#dial.resolver?.refresh(host);
    }
  }
}

/**
 * How long a CLI command keeps retrying while every server refuses connections. This is long enough
 * for a restart, which takes under half a second, but still lets a wrong address fail fast.
 */
export const refusedForMs = 1000;

/**
 * Thrown when every server refuses the connection, usually because the address is wrong or no
 * server is running.
 */
export class NoServerError extends NoLeaderError {
  constructor(refusals: readonly string[]) {
    super('noLeader', `no server is responding at ${refusals.join(', ')}`);
  }
}

/** Each server's response to the leader query, or the error, keyed by address. */
type LeaderReplies = Map<string, string | Error>;

/**
 * Finds the leader by querying all servers in parallel, and connects to it. Retries with
 * exponential backoff until `signal` aborts. Adds the members that the leader reports to `servers`.
 * @param refusedForMs how long to keep retrying while every server refuses connections
 * @throws ClientError `noLeader`, listing each server's response, or `misuse` if no address is
 * usable
 */
export async function connectToLeader(
  servers: ServerList,
  signal: AbortSignal | undefined,
  refusedForMs = Number.POSITIVE_INFINITY,
): Promise<Connection> {
  const startedAt = performance.now();
  let pauseMs = firstPauseMs;
  for (;;) {
    const responses: LeaderReplies = new Map();
    const leader = await askAll(servers, responses, signal);
    if (leader !== undefined) {
      try {
        const response = await leader.ask({ kind: 'cluster', format: 1n }, 'servers', signal);
        servers.learn(leader.address, response.servers);
        return leader;
      } catch (error) {
        leader.close();
        throw error;
      }
    }
    const errors = [...responses.values()].filter(isFinal);
    if (errors.length === responses.size) throw errors[0] ?? new ClientError('misuse', noAddress);
    if (performance.now() - startedAt > refusedForMs && isRefusedByAll(responses)) {
      throw noLeader(responses, undefined);
    }
    try {
      await pause(pauseMs, signal);
    } catch (error) {
      throw noLeader(responses, error);
    }
    pauseMs = Math.min(2 * pauseMs, maxPauseMs);
  }
}

/**
 * Queries every server once. Returns the first connection to a server that claims to be the leader,
 * or undefined if none does.
 */
async function askAll(
  servers: ServerList,
  responses: LeaderReplies,
  signal: AbortSignal | undefined,
): Promise<Connection | undefined> {
  const found = new AbortController();
  const attempt = AbortSignal.timeout(attemptTimeoutMs);
  const ended = anySignal([found.signal, attempt, ...(signal === undefined ? [] : [signal])]);
  const { addresses } = servers;
  for (const address of addresses) responses.set(address, 'no response');
  let again: NodeJS.Timeout | undefined;
  const failed = (): void => {
    if (!found.signal.aborted) again ??= setTimeout(() => found.abort(), askAgainMs);
  };
  const attempts: Promise<Connection>[] = [];
  const ask = (address: string, replies: LeaderReplies): Promise<Connection> => {
    const one = askOne(servers, address, replies, ended);
    attempts.push(one);
    one.catch(failed);
    return one;
  };
  // The response under a name speaks for all servers behind it, so theirs are not recorded.
  const askBehind = async (address: string): Promise<Connection> =>
    Promise.any((await servers.behind(address, ended)).map((pinned) => ask(pinned, new Map())));
  const searches = addresses.flatMap((address) => [ask(address, responses), askBehind(address)]);
  let winner: Connection | undefined;
  try {
    winner = await untilAborted(Promise.any(searches), signal);
  } catch (error) {
    if (!(error instanceof AggregateError)) throw noLeader(responses, error);
  } finally {
    found.abort();
    clearTimeout(again);
    // Several attempts may have reached the leader. Close all but the winner.
    for (const other of attempts) {
      other.then(
        (connection) => connection !== winner && connection.close(),
        () => {},
      );
    }
  }
  return winner;
}

/**
 * Queries the server at `address` and follows its redirects. Rejects if they do not end at a
 * leader.
 */
async function askOne(
  servers: ServerList,
  address: string,
  responses: LeaderReplies,
  signal: AbortSignal,
  redirects = 0,
): Promise<Connection> {
  const noteFailure = (error: Error): never => {
    if (!signal.aborted) responses.set(address, error);
    throw error;
  };
  const connection = await servers.connect(address, signal).catch(noteFailure);
  try {
    let named = await leaderNamedBy(connection, signal).catch(noteFailure);
    while (named !== address) {
      responses.set(address, named === '' ? 'knows no leader' : `names ${named}`);
      if (named === '' || redirects === maxRedirects) {
        throw new ClientError('noLeader', `${address} did not redirect to a leader`);
      }
      const next = named;
      const outcome = await followUnlessReplaced(connection, next, signal, (ended) =>
        askOne(servers, next, responses, ended, redirects + 1),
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
 * Connects to `named`, the address that the server behind `referrer` reported as the leader's, and
 * resolves to the connection. A hung leader accepts connections but never responds, so `referrer`
 * is polled in the meantime. If it reports a different leader first, resolves to that leader's
 * address instead.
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
  // If polling `referrer` fails, keep waiting for the connection to the leader that it named.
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
    await pause(recheckMs, signal);
    const present = await leaderNamedBy(referrer, signal);
    if (present !== named && present !== '') return present;
  }
}

/**
 * Returns the leader's address according to this server, or an empty string if it knows of none.
 */
async function leaderNamedBy(connection: Connection, signal: AbortSignal): Promise<string> {
  const { address } = await connection.ask({ kind: 'leader', unused: 0n }, 'server', signal);
  return address;
}

/**
 * Returns true if retrying cannot help, because the address is unusable or the server denies
 * access.
 */
function isFinal(response: string | Error): boolean {
  return (
    response instanceof ClientError && (response.code === 'misuse' || response.code === 'refused')
  );
}

function isRefusedByAll(responses: LeaderReplies): boolean {
  return [...responses.values()].every((response) => refusalOf(response) !== undefined);
}

function noLeader(responses: LeaderReplies, cause: unknown): Error {
  if (cause instanceof ClientError && cause.code === 'aborted') return cause;
  if (isRefusedByAll(responses)) {
    const refusals = [...responses].map(
      ([address, response]) => `${address} (${refusalOf(response)})`,
    );
    return new NoServerError(refusals);
  }
  const details = [...responses].map(([address, response]) => {
    const text = response instanceof Error ? (refusalOf(response) ?? response.message) : response;
    return `${address}: ${text}`;
  });
  return new ClientError('noLeader', `found no leader (${details.join('; ')})`, { cause });
}
