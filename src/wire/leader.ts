import { backoffMs } from '../base/backoff.ts';
import { errorTable } from '../base/error-table.ts';
import { anySignal } from '../base/signals.ts';
import type { Route } from '../protocol/relay.ts';
import { ClientError, NoLeaderError } from './client-error.ts';
import type { Connection } from './connection.ts';
import { pause, untilAborted } from './deadline.ts';
import { directOrRelayed, watchRelay } from './relay.ts';
import { askMembers, askRoute } from './route.ts';
import type { ServerList } from './server-list.ts';
import { refusalOf } from './socket.ts';

export { ServerList } from './server-list.ts';

/**
 * The backoff between rounds of leader discovery. Its maximum is short compared with a failover,
 * which takes at least 300 ms, so the client still finds the new leader promptly.
 */
const backoff = { firstMs: 20, maxMs: 250 };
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
 * Replaces `askAgainMs` after the first round of a client that logs in. A server takes more than a
 * second to reject a login, so that client would otherwise never hear why it gets no response.
 */
const askAgainAfterLoginMs = 2500;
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

/**
 * How long a leader at a remembered address waits for the given addresses, which may have been pointed
 * at another cluster while the former one keeps running.
 */
const givenWaitMs = 250;

const noAddress = 'the option `servers` needs at least one address';
const noResponse = 'no response';
const cannotRelay = 'cannot relay, because it runs C dqlite';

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
 * A server to ask last. A leader that is cut off from its followers keeps calling itself the leader
 * for seconds after they have elected another.
 */
export interface Suspect {
  readonly address: string | undefined;
  readonly delayMs: number;
}

/** The state of one round of leader discovery. */
interface Round {
  readonly servers: ServerList;
  readonly suspect: Suspect | undefined;
  readonly responses: LeaderReplies;
  /** Why a server has refused to relay, in this round or an earlier one, keyed by its address. */
  readonly relayProblems: Map<string, string>;
  /** Restarts `askAgainMs` at each step toward a leader, since the whole way may take longer. */
  readonly onProgress?: () => void;
}

/**
 * Finds the leader by querying all servers in parallel, and connects to it, through one of them if
 * necessary. Retries with exponential backoff until `signal` aborts. Adds the members that the
 * leader reports to `servers`.
 * @param refusedForMs how long to keep retrying while every server refuses connections
 * @param onRound receives a function that returns the error for giving up during that round
 * @throws ClientError `noLeader`, listing each server's response, or `misuse` if no address is
 * usable
 */
export async function connectToLeader(
  servers: ServerList,
  signal: AbortSignal | undefined,
  refusedForMs = Number.POSITIVE_INFINITY,
  suspect?: Suspect,
  onRound?: (explain: (cause: unknown) => Error) => void,
): Promise<Connection> {
  const startedAt = performance.now();
  const relayProblems = new Map<string, string>();
  for (let retries = 0; ; retries++) {
    const responses: LeaderReplies = new Map();
    const round = { servers, suspect, responses, relayProblems };
    onRound?.((cause) => noLeader(round, cause));
    const mayBeRejected = retries > 0 && servers.dial.login !== undefined;
    const patienceMs = mayBeRejected ? askAgainAfterLoginMs : askAgainMs;
    const leader = await askAll(round, patienceMs, signal);
    if (leader !== undefined) {
      try {
        servers.learn(leader, await askMembers(leader, signal));
        if (leader.isRelayed) watchRelay(leader, (limit) => connectToLeader(servers, limit));
        return leader;
      } catch (error) {
        leader.close();
        throw error;
      }
    }
    const errors = [...responses.values()].filter(isFinal);
    if (errors.length === responses.size) throw errors[0] ?? new ClientError('misuse', noAddress);
    const denial = agreedDenial(responses);
    if (denial !== undefined) throw denial;
    if (performance.now() - startedAt > refusedForMs && isRefusedByAll(responses)) {
      throw noLeader(round, undefined);
    }
    try {
      await pause(backoffMs(backoff, retries), signal);
    } catch (error) {
      throw noLeader(round, error);
    }
  }
}

/**
 * Like `connectToLeader`, but dials only the server at `address`, once. Returns undefined if that is
 * not the leader.
 */
export async function connectIfLeader(
  servers: ServerList,
  address: string,
  signal: AbortSignal | undefined,
): Promise<Connection | undefined> {
  const { dial, guard } = servers;
  const { connection, route } = await guard.admit(address, dial, signal, undefined, 'waiting');
  if (!isFromLeader(route, address)) return void connection.close();
  connection.route = route;
  try {
    servers.learn(connection, await askMembers(connection, signal));
    return connection;
  } catch (error) {
    connection.close();
    throw error;
  }
}

/**
 * Queries every server once. Returns the first connection to a server that claims to be the leader,
 * or undefined if none does.
 * @param patienceMs see `askAgainMs`
 */
async function askAll(
  round: Round,
  patienceMs: number,
  signal: AbortSignal | undefined,
): Promise<Connection | undefined> {
  const { responses, servers } = round;
  const found = new AbortController();
  const attempt = AbortSignal.timeout(attemptTimeoutMs);
  const ended = anySignal([found.signal, attempt, ...(signal === undefined ? [] : [signal])]);
  const { addresses } = servers;
  for (const address of addresses) responses.set(address, noResponse);
  let again: NodeJS.Timeout | undefined;
  const startTimer = (): void => {
    if (!found.signal.aborted) again ??= setTimeout(() => found.abort(), patienceMs);
  };
  const onProgress = (): void => {
    if (again === undefined) return;
    clearTimeout(again);
    again = undefined;
    startTimer();
  };
  const attempts: Promise<Connection>[] = [];
  const ask = (address: string, replies: LeaderReplies): Promise<Connection> => {
    const one = askOne({ ...round, responses: replies, onProgress }, address, ended);
    attempts.push(one);
    // A hidden member, or one address of several, is expected to be unreachable, which must not cut
    // short a slower way.
    one.catch((error) => {
      const isDeadAddress = replies !== responses && refusalOf(error) !== undefined;
      const isHidden = servers.isHidden(address) && error.code !== 'noLeader';
      if (!isDeadAddress && !isHidden) startTimer();
    });
    return one;
  };
  // The response under a name speaks for all servers behind it, so theirs are not recorded.
  const askBehind = async (address: string): Promise<Connection> =>
    Promise.any((await servers.behind(address, ended)).map((pinned) => ask(pinned, new Map())));
  const search = (address: string) => Promise.any([ask(address, responses), askBehind(address)]);
  const searches = addresses.map(search);
  let winner: Connection | undefined;
  try {
    winner = await untilAborted(Promise.any(searches), signal);
    if (!servers.isCurrent(winner.dialed)) {
      const given = searches.filter((_, at) => servers.isCurrent(addresses[at] as string));
      await Promise.race([Promise.any(given), pause(givenWaitMs, ended)]).catch(() => {});
    }
  } catch (error) {
    if (!(error instanceof AggregateError)) throw noLeader(round, error);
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
  return winner?.closed ? undefined : winner;
}

/**
 * Queries the server at `address` and follows its redirects. Rejects if they do not end at a
 * leader.
 * @param redirects the number of redirects that have led to this address
 */
async function askOne(
  round: Round,
  address: string,
  signal: AbortSignal,
  redirects = 0,
): Promise<Connection> {
  const { responses, servers } = round;
  const noteFailure = (error: Error): never => {
    if (!signal.aborted) responses.set(address, error);
    throw error;
  };
  await delayIfSuspect(round, address, signal);
  const startedAt = performance.now();
  const { dial, guard } = servers;
  const admitted = guard.admit(address, dial, signal, undefined, 'waiting');
  let { connection, route } = await admitted.catch(noteFailure);
  const latencyMs = performance.now() - startedAt;
  try {
    while (!isFromLeader(route, address)) {
      const named = route.address;
      responses.set(address, named === '' ? 'knows no leader' : `names ${named}`);
      if (named === '' || redirects === maxRedirects) {
        throw new ClientError('noLeader', `${address} did not redirect to a leader`);
      }
      round.onProgress?.();
      const direct = (ended: AbortSignal) => askOne(round, named, ended, redirects + 1);
      const relayed = (ended: AbortSignal) => askToRelay(round, address, named, ended);
      const mayRelay = redirects === 0 && dial.avoidsRelays !== true;
      const canRelay = mayRelay && route.self !== undefined;
      const isMember = guard.cluster?.members.some((member) => member.address === address);
      if (mayRelay && !canRelay && !isMember) round.relayProblems.set(address, cannotRelay);
      const outcome = await followUnlessReplaced(connection, named, signal, (ended) => {
        if (!canRelay) return direct(ended);
        if (named === address) return relayed(ended);
        return directOrRelayed({ dial, direct, latencyMs, leader: named, relayed }, ended);
      });
      if ('dialed' in outcome) {
        connection.close();
        return outcome;
      }
      route = outcome;
    }
    if (route.address !== address) await delayIfSuspect(round, route.address, signal);
    connection.route = route;
    return connection;
  } catch (error) {
    connection.close();
    throw error;
  }
}

function isFromLeader({ address, id, self }: Route, dialed: string): boolean {
  return self === undefined ? address === dialed : self === id && address !== '';
}

async function delayIfSuspect(
  { suspect }: Round,
  address: string,
  signal: AbortSignal,
): Promise<void> {
  if (address === suspect?.address) await pause(suspect.delayMs, signal);
}

/** Connects to the leader `named` through the server at `address`. */
async function askToRelay(
  round: Round,
  address: string,
  named: string,
  signal: AbortSignal,
): Promise<Connection> {
  await delayIfSuspect(round, named, signal);
  round.onProgress?.();
  const connection = await round.servers.connect(address, signal);
  round.onProgress?.();
  try {
    connection.route = await connection.ask({ kind: 'relay', format: 0n }, 'route', signal);
    // A newly elected leader may be reachable without a relay.
    if (connection.address === named || !connection.isRelayed) return connection;
    throw new ClientError('notLeader', 'the leader has changed');
  } catch (error) {
    connection.close();
    if (error instanceof ClientError && error.code === 'refused')
      round.relayProblems.set(address, error.message);
    throw error;
  }
}

/**
 * Connects to `named`, the address that the server behind `referrer` reported as the leader's, and
 * resolves to the connection. A hung leader accepts connections but never responds, so `referrer`
 * is polled in the meantime. If it reports a different leader first, resolves to that report
 * instead.
 */
async function followUnlessReplaced(
  referrer: Connection,
  named: string,
  signal: AbortSignal,
  follow: (signal: AbortSignal) => Promise<Connection>,
): Promise<Connection | Route> {
  const decided = new AbortController();
  const ended = anySignal([signal, decided.signal]);
  const following = follow(ended);
  // If polling `referrer` fails, keep waiting for the connection to the leader that it named.
  const replaced = otherLeaderThan(named, referrer, ended).catch(() => following);
  try {
    const outcome = await Promise.race([following, replaced]);
    if (!('dialed' in outcome)) following.then((late) => late.close()).catch(() => {});
    return outcome;
  } finally {
    decided.abort();
  }
}

async function otherLeaderThan(
  named: string,
  referrer: Connection,
  signal: AbortSignal,
): Promise<Route> {
  for (;;) {
    await pause(recheckMs, signal);
    const present = await askRoute(referrer, signal);
    if (present.address !== named && present.address !== '') return present;
  }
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

/**
 * Returns the error if at least half of the servers reject the credentials, and none accepts them.
 * Waiting for the others, which are down, would hide the cause and get the client locked out.
 */
function agreedDenial(responses: LeaderReplies): Error | undefined {
  const all = [...responses.values()];
  const isAccepted = all.some((one) => typeof one === 'string' && one !== noResponse);
  const denials = all.filter(
    (one): one is ClientError =>
      one instanceof ClientError && one.wire === errorTable.mayNotEnter.wire,
  );
  return !isAccepted && 2 * denials.length >= all.length ? denials[0] : undefined;
}

function isRefusedByAll(responses: LeaderReplies): boolean {
  return [...responses.values()].every((response) => refusalOf(response) !== undefined);
}

function noLeader({ relayProblems, responses, servers }: Round, cause: unknown): Error {
  if (cause instanceof ClientError && cause.code === 'aborted') return cause;
  if (isRefusedByAll(responses)) {
    const refusals = [...responses].map(
      ([address, response]) => `${address} (${refusalOf(response)})`,
    );
    return new NoServerError(refusals);
  }
  const details = [...responses].map(([address, response]) => {
    if (typeof response === 'string' && servers.isUnresolved(address))
      return `${address}: no response to the lookup of its name`;
    const text = response instanceof Error ? (refusalOf(response) ?? response.message) : response;
    const problem = relayProblems.get(address);
    return `${address}: ${text}${problem === undefined ? '' : `, but ${problem}`}`;
  });
  return new ClientError('noLeader', `found no leader (${details.join('; ')})`, { cause });
}
