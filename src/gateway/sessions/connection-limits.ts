import { DqliteError } from '../../base/errors.ts';
import { FairLimit } from '../../base/fair-limit.ts';
import { importTargetOf, isInternalName } from '../../protocol/internal-files.ts';
import type { SqlStateMachine } from '../../replica/state-machine.ts';
import { holderKey, type Identity, manages } from '../access/access.ts';

/** What a client needs a connection for. */
export interface ConnectionPurpose {
  readonly identity: Identity;
  /** As in requests, the name is decoded as Latin-1. Undefined if this server cannot see it. */
  readonly database?: string | undefined;
  /** See `openFlag.administers`. */
  readonly administers?: boolean | undefined;
}

/** A client's place under the limits. */
export interface Place {
  readonly owner: string;
  /** False for a client without a database, which uses only a descriptor. */
  readonly isSession: boolean;
}

/** A place that no client is using. */
interface Parked {
  /** Ends the session, and must release the place before it returns. */
  readonly close: () => void;
  /** True if its client could come back for its temporary tables, so that it gives way last. */
  readonly hasState: boolean;
}

type Refusal = 'tooManyConnections' | 'connectionsReserved' | 'tooManyToDatabase';

/** The owner of connections that may be for any database, and so cannot be held against one. */
const anyDatabase = '';
/** Begins the name of an owner that is a client. No database has such a name. */
const clientPrefix = '\0';

/**
 * Counts the sessions in use against --max-connections and each database's `max-connections`, so
 * that no database can crowd out the others. A driver's connection, a WebSocket, an HTTP request and
 * a transaction between two requests each hold a place. The in-process sessions that work for them
 * hold none.
 */
export class ConnectionLimits {
  readonly #machine: SqlStateMachine;
  readonly #limit: number;
  readonly #held: FairLimit;
  #sessions = 0;
  /** The parked places of each owner, oldest first. */
  readonly #parked = new Map<string, Map<Place, Parked>>();

  /** @param maxSockets returns the number of clients for which the process has descriptors */
  constructor(machine: SqlStateMachine, limit: number, maxSockets = (): number => limit) {
    this.#machine = machine;
    this.#limit = limit;
    this.#held = new FairLimit(() => Math.min(limit, maxSockets()));
  }

  /** Whether --max-connections has been reached. */
  get isFull(): boolean {
    return this.#sessions >= this.#limit && this.#parked.size === 0;
  }

  /**
   * @param before the client's present place, which is released unless this throws
   * @throws DqliteError `tooManyConnections`, `connectionsReserved`, `tooManyToDatabase`
   */
  take(use: ConnectionPurpose, before?: Place): Place {
    const place = { owner: ownerOf(use), isSession: use.database !== undefined };
    if (before?.owner === place.owner && before.isSession === place.isSession) return before;
    this.release(before);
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
  release(place: Place | undefined): void {
    if (place === undefined) return;
    this.unpark(place);
    this.#held.remove(place.owner);
    if (place.isSession) this.#sessions--;
  }

  /** Offers a place to any client that would otherwise be refused. */
  park(place: Place, how: Parked): void {
    const parked = this.#parked.get(place.owner) ?? new Map();
    this.#parked.set(place.owner, parked.set(place, how));
  }

  unpark(place: Place): void {
    const parked = this.#parked.get(place.owner);
    if (parked?.delete(place) && parked.size === 0) this.#parked.delete(place.owner);
  }

  /** Returns true if what is left of `limit` is kept for other databases. */
  isReserved(limit: FairLimit, database: string): boolean {
    return limit.isReservedFrom(database) && this.#hasSeveralDatabases();
  }

  #add({ isSession, owner }: Place): void {
    this.#held.add(owner);
    if (isSession) this.#sessions++;
  }

  #makeRoom(place: Place): void {
    for (let refusal = this.#refusalOf(place); refusal; refusal = this.#refusalOf(place)) {
      const [ofAnyone] = refusal === 'tooManyToDatabase' ? [] : this.#parked.values();
      const offered = [...(this.#parked.get(place.owner) ?? ofAnyone ?? [])];
      const first = offered.find(([, { hasState }]) => !hasState) ?? offered[0];
      if (first === undefined) throw DqliteError.of(refusal);
      this.unpark(first[0]);
      first[1].close();
    }
  }

  #refusalOf({ isSession, owner }: Place): Refusal | undefined {
    const held = this.#held;
    // The listener has the hard limit on descriptors, since it must also let other servers in.
    if (isSession && this.#sessions >= this.#limit) return 'tooManyConnections';
    if (owner === anyDatabase) return undefined;
    if (held.heldBy(owner) >= this.#limitOf(owner)) return 'tooManyToDatabase';
    if (!this.isReserved(held, owner)) return undefined;
    return held.isFull ? 'tooManyConnections' : 'connectionsReserved';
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
function ownerOf({ administers, database = anyDatabase, identity }: ConnectionPurpose): string {
  const { rights } = identity;
  if (database === anyDatabase && rights?.changesCluster === true) return anyDatabase;
  const name = importTargetOf(database) ?? database;
  if (rights !== undefined && rights.rightTo(name) === undefined)
    return clientPrefix + holderKey(identity);
  const isApart = rights?.ignoresSuspension === true || (administers && manages(identity, name));
  return isApart ? clientPrefix + clientPrefix + name : name;
}
