import type { Socket } from 'node:net';
import { LRUCache } from 'lru-cache';
import { hostOf } from '../base/address.ts';
import type { Route } from '../protocol/relay.ts';
import { ClientError } from './client-error.ts';
import { type Answer, chooseCluster, isDecisive } from './cluster-choice.ts';
import { Connection, type Guard, type GuardedDial } from './connection.ts';
import { untilAborted } from './deadline.ts';
import type { DialError } from './dialing/dial-error.ts';
import { freshForMs, maxNames } from './dialing/resolver.ts';
import { knownServersBehind, unpinned } from './dialing/shared-names.ts';
import {
  type ClusterIdentity,
  identify,
  isRecoveryOf,
  isSameCluster,
  type Sighting,
} from './identity.ts';
import type { Members, RouteQuery } from './route.ts';
import { type Dial, dialSocket } from './socket.ts';

/** How long a review waits for a server before it treats that server as down. */
const reviewMs = 3000;
/** The cluster that this process last found behind each list of given addresses. */
const lastFound = new LRUCache<string, ClusterIdentity>({ max: maxNames });

/**
 * Admits a connection only if its server proves that it belongs to the cluster, because any address
 * may have passed to another cluster since it was last used.
 *
 * A server's cluster is its own. A client's cluster is the one behind the addresses that its user
 * gave, as their names resolve now. If those disagree, `chooseCluster` decides.
 */
export class ClusterGuard implements Guard {
  /** Set by a server, whose cluster never changes. */
  own: (() => ClusterIdentity) | undefined;
  readonly #given: readonly string[];
  #known: ClusterIdentity | undefined;
  /** The admitted connections, which must not outlast a move to another cluster. */
  readonly #sockets = new Set<Socket>();
  #review: Promise<void> | undefined;
  #reviewedAt = Number.NEGATIVE_INFINITY;

  constructor(given: readonly string[] = []) {
    this.#given = given;
  }

  /** Undefined until a given server has named a leader. */
  get cluster(): ClusterIdentity | undefined {
    return this.own?.() ?? this.#known;
  }

  isGiven(address: string): boolean {
    return this.#given.includes(address) || this.#given.includes(unpinned(address));
  }

  /** Connects, checks the server and logs in. Also returns that server's response to `query`. */
  async admit(
    address: string,
    dial: Dial,
    signal: AbortSignal | undefined,
    connect = (how: Dial) => Connection.dial(address, signal, how),
    query?: RouteQuery,
  ): Promise<{ connection: Connection; route: Route }> {
    if (this.cluster === undefined) this.#recallInOutage(dial);
    const expected = this.cluster;
    if (expected === undefined && !this.isGiven(address))
      throw unusable(`${address} was not given`);
    const connection = await connect(dialFor(expected, dial));
    const seen = await identify(connection, dial.login, expected, signal, query);
    if (expected === undefined && hasLeader(seen)) this.#know(this.#known ?? seen);
    const { cluster } = this;
    if (!connection.closed && (cluster === undefined || isSameCluster(cluster, seen))) {
      this.#keep(connection.socket);
      return { connection, route: seen.route };
    }
    connection.close();
    if (seen.name === '' && seen.members.length === 0)
      throw unusable(`the server at ${address} has not joined a cluster yet`);
    if (this.#known !== undefined) await untilAborted(this.#reviewSoon(dial), signal);
    throw unusable(`the server at ${address} belongs to another cluster`);
  }

  /** See `openSocket`. A second connection to the same IP address gives the proof. */
  async admitSocket(address: string, dial: Dial, signal: AbortSignal | undefined): Promise<Socket> {
    const { cluster } = this;
    const socket = await dialSocket(address, signal, dialFor(cluster, dial));
    try {
      // A client that only subscribes may have been given a port that speaks only HTTP.
      if (cluster === undefined && this.isGiven(address)) return this.#keep(socket);
      const { socket: proven } = (await this.admit(address, dial, signal)).connection;
      const isSame = proven.remoteAddress === socket.remoteAddress && !socket.destroyed;
      proven.destroy();
      if (isSame) return this.#keep(socket);
      throw unusable(`the server at ${address} changed between two connections`);
    } catch (error) {
      socket.destroy();
      throw error;
    }
  }

  /** Records what the leader at the end of an admitted connection has reported. */
  learn({ closed, isIndirect, route }: Connection, members: Members): void {
    if (this.#known === undefined || closed) return;
    const name = route?.cluster || this.#known.name;
    this.#know({ name, lineage: route?.lineage, members, isIndirect });
  }

  #know(cluster: ClusterIdentity): void {
    this.#known = cluster;
    lastFound.set(this.#given.join(), cluster);
  }

  /** While DNS is down, a new client continues with the cluster that an earlier one has found. */
  #recallInOutage({ resolver }: Dial): void {
    if (this.#given.every((entry) => resolver?.isInOutage(hostOf(entry) ?? '')))
      this.#known = lastFound.get(this.#given.join());
  }

  #keep(socket: Socket): Socket {
    this.#sockets.add(socket);
    return socket.once('close', () => this.#sockets.delete(socket));
  }

  #reviewSoon(dial: Dial): Promise<void> {
    if (performance.now() - this.#reviewedAt < freshForMs) return Promise.resolve();
    this.#review ??= this.#findSuccessor(dial, this.#known as ClusterIdentity).then((successor) => {
      this.#review = undefined;
      this.#reviewedAt = performance.now();
      if (successor === undefined) return;
      this.#know(successor);
      for (const socket of this.#sockets) socket.destroy();
    });
    return this.#review;
  }

  /** Returns the cluster that has replaced `known` behind the given addresses, if there is one. */
  async #findSuccessor(dial: Dial, known: ClusterIdentity): Promise<ClusterIdentity | undefined> {
    const ending = new AbortController();
    const { signal } = ending;
    const timer = setTimeout(() => ending.abort(), reviewMs);
    const visit = async (address: string, expected?: ClusterIdentity) => {
      const connection = await Connection.dial(address, signal, dialFor(expected, dial));
      const seen = await identify(connection, dial.login, expected, signal);
      connection.close();
      const isGiven = expected === undefined;
      const answer = { ...answerOf(known, seen, isGiven), seen };
      if (isGiven && answer.cluster === 'known' && answer.hasLeader) {
        // A server without a name is recognized by the other members, which may have moved.
        if (seen.members.length > 1)
          this.#know({ ...(this.#known ?? known), members: seen.members });
        ending.abort();
      }
      return answer;
    };
    const visitAll = (addresses: readonly string[], expected?: ClusterIdentity) =>
      Promise.all(addresses.map((address) => visit(address, expected).catch(() => undefined)));
    const visitGiven = async (entry: string) => {
      const host = hostOf(entry);
      if (host !== undefined) await dial.resolver?.resolveNow(host, signal);
      return visitAll([entry, ...knownServersBehind(entry, dial.resolver)]);
    };
    // A deleted name has no say. A name that DNS does not answer is like a server that is down.
    const unresolved = ({ code }: DialError) => (code === 'ENOTFOUND' ? [] : [undefined]);
    const visits = this.#given.map((entry) => visitGiven(entry).catch(unresolved));
    const members = visitAll(
      known.members.map(({ address }) => address),
      known,
    );
    try {
      const given = (await Promise.all(visits)).flat();
      return chooseCluster(given, isDecisive(given) ? [] : await members)?.seen;
    } finally {
      clearTimeout(timer);
      ending.abort();
    }
  }
}

/** Connects for a protocol in which the server cannot prove its cluster, such as HTTP. */
export function openSocket(
  address: string,
  signal?: AbortSignal,
  dial?: GuardedDial,
): Promise<Socket> {
  return dial?.guard?.admitSocket(address, dial, signal) ?? dialSocket(address, signal, dial);
}

/** With no cluster to compare, only the current addresses of a name lead to the right servers. */
function dialFor(expected: ClusterIdentity | undefined, dial: Dial): Dial {
  if (expected !== undefined) return dial;
  const current: Dial = (endpoint, options) =>
    dial(endpoint, { ...options, needsCurrentAddress: true });
  return Object.assign(current, { administers: dial.administers });
}

function answerOf(known: ClusterIdentity, seen: Sighting, isGiven: boolean): Answer {
  const isRecovered = (isGiven || !known.isIndirect) && isRecoveryOf(known, seen);
  const other = isRecovered ? 'recovered' : 'unrelated';
  return { cluster: isSameCluster(known, seen) ? 'known' : other, hasLeader: hasLeader(seen) };
}

function hasLeader(seen: Sighting): boolean {
  return seen.route.address !== '';
}

function unusable(message: string): ClientError {
  return new ClientError('connection', message, { retryable: true });
}
