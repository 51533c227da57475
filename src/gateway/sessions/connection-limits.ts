import { DqliteError } from '../../base/errors.ts';
import { FairLimit } from '../../base/fair-limit.ts';
import { importTargetOf, isInternalName } from '../../protocol/internal-files.ts';
import type { SqlStateMachine } from '../../replica/state-machine.ts';
import { holderKey, type Identity, manages } from '../access/access.ts';

/** What a client needs a connection for. */
export interface ConnectionUse {
  readonly identity: Identity;
  /** As in requests, the name is decoded as Latin-1. Undefined if this server cannot see it. */
  readonly database?: string | undefined;
  /** See `openFlag.administers`. */
  readonly administers?: boolean | undefined;
}

/**
 * What a connection occupies. A dqlite client has a session and a socket. HTTP keeps the two apart:
 * a WebSocket has any number of sessions, and a libSQL stream keeps its session between requests.
 * A socket counts only while the listener may not close it to make room.
 */
export type Resource = 'session' | 'socket';

/** A connection's place under the limits. */
export interface Place {
  readonly owner: string;
  readonly resources: readonly Resource[];
}

type Refusal = 'tooManyConnections' | 'connectionsReserved' | 'tooManyToDatabase';

/** The owner of connections that may be for any database, and so cannot be held against one. */
const anyDatabase = '';
/** Begins the name of an owner that is a client. No database has such a name. */
const clientPrefix = '\0';

/**
 * Admits the connections of all front ends, within --max-connections and each database's setting
 * `max-connections`, so that no database can crowd out the others.
 */
export class ConnectionLimits {
  readonly #machine: SqlStateMachine;
  readonly #held: { readonly [R in Resource]: FairLimit };
  /** The places that no client is using, by owner, each with the function that releases it. */
  readonly #parked = new Map<string, Map<Place, () => void>>();

  /** @param maxSockets returns the number of clients for which the process has descriptors */
  constructor(machine: SqlStateMachine, limit: number, maxSockets = (): number => limit) {
    this.#machine = machine;
    this.#held = {
      session: new FairLimit(() => limit),
      socket: new FairLimit(() => Math.min(limit, maxSockets())),
    };
  }

  /** Whether --max-connections has been reached. */
  get isFull(): boolean {
    return this.#held.session.isFull && this.#parked.size === 0;
  }

  /** @throws DqliteError `tooManyConnections`, `connectionsReserved`, `tooManyToDatabase` */
  check(use: ConnectionUse, resources: readonly Resource[]): void {
    this.#makeRoom({ owner: ownerOf(use), resources });
  }

  /**
   * @param before the connection's present place, which is released unless this throws
   * @throws the same errors as `check`
   */
  take(use: ConnectionUse, resources: readonly Resource[], before?: Place): Place {
    const place = { owner: ownerOf(use), resources };
    if (before?.owner === place.owner && before.resources.length === resources.length)
      return before;
    if (before !== undefined) this.release(before);
    try {
      this.#makeRoom(place);
    } catch (error) {
      if (before !== undefined) this.#add(before);
      throw error;
    }
    this.#add(place);
    return place;
  }

  /** Must be called exactly once for each place. */
  release(place: Place): void {
    this.unpark(place);
    for (const resource of place.resources) this.#held[resource].remove(place.owner);
  }

  /**
   * Offers a place to any client that would otherwise be refused.
   * @param close ends the connection, and must release the place before it returns
   */
  park(place: Place, close: () => void): void {
    const parked = this.#parked.get(place.owner) ?? new Map();
    this.#parked.set(place.owner, parked.set(place, close));
  }

  unpark(place: Place): void {
    const parked = this.#parked.get(place.owner);
    if (parked?.delete(place) && parked.size === 0) this.#parked.delete(place.owner);
  }

  /** Returns true if what is left of `limit` is kept for other databases. */
  isReserved(limit: FairLimit, database: string): boolean {
    return limit.isReservedFrom(database) && this.#hasSeveralDatabases();
  }

  #add({ owner, resources }: Place): void {
    for (const resource of resources) this.#held[resource].add(owner);
  }

  #makeRoom(place: Place): void {
    for (let refusal = this.#refusalOf(place); refusal; refusal = this.#refusalOf(place)) {
      const [ofAnyone] = refusal === 'tooManyToDatabase' ? [] : this.#parked.values();
      const [oldest] = this.#parked.get(place.owner) ?? ofAnyone ?? [];
      if (oldest === undefined) throw DqliteError.of(refusal);
      const [parked, close] = oldest;
      this.unpark(parked);
      close();
    }
  }

  #refusalOf({ owner, resources }: Place): Refusal | undefined {
    const { session, socket } = this.#held;
    const needsSession = resources.includes('session');
    // The listener has the hard limit on sockets, since it must also let other servers in.
    if (needsSession && session.isFull) return 'tooManyConnections';
    if (owner === anyDatabase) return undefined;
    // The request may continue a session that has no socket, perhaps to commit its transaction.
    if (!needsSession && socket.heldBy(owner) < session.heldBy(owner)) return undefined;
    const ownLimit = this.#limitOf(owner);
    for (const resource of resources) {
      const held = this.#held[resource];
      if (held.heldBy(owner) >= ownLimit) return 'tooManyToDatabase';
      if (this.isReserved(held, owner))
        return held.isFull ? 'tooManyConnections' : 'connectionsReserved';
    }
    return undefined;
  }

  #limitOf(owner: string): number {
    const { restoring, settings } = this.#machine;
    const isKnown = !restoring && !owner.startsWith(clientPrefix);
    return (isKnown ? settings.of(owner).maxConnections : undefined) ?? Number.POSITIVE_INFINITY;
  }

  #hasSeveralDatabases(): boolean {
    let count = 0;
    for (const [name, { replicated }] of this.#machine.replicas) {
      const isUsers = replicated && !isInternalName(name) && importTargetOf(name) === undefined;
      if (isUsers && ++count > 1) return true;
    }
    return false;
  }
}

/**
 * Returns the database for which a connection counts, or else its client if that may not open the
 * database. The work of an operator or of the server itself counts apart from the database's clients.
 */
function ownerOf({ administers, database = anyDatabase, identity }: ConnectionUse): string {
  const { rights } = identity;
  if (database === anyDatabase && rights?.changesCluster === true) return anyDatabase;
  const name = importTargetOf(database) ?? database;
  if (rights !== undefined && rights.rightTo(name) === undefined)
    return clientPrefix + holderKey(identity);
  const isApart = rights?.ignoresSuspension === true || (administers && manages(identity, name));
  return isApart ? clientPrefix + clientPrefix + name : name;
}
