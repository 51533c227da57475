import { hostOf } from '../../base/address.ts';
import { errorTable } from '../../base/errors.ts';
import { anySignal } from '../../base/signals.ts';
import type { Role } from '../../protocol/log.ts';
import { type Founding, type Report, readReport, toWireJson } from '../../protocol/report.ts';
import type { Request } from '../../protocol/requests.ts';
import type { MemberLog, Response, ResponseOf } from '../../protocol/responses.ts';
import { clientRoleNumber } from '../../protocol/roles.ts';
import { connectTo } from '../../runtime/native/endpoints.ts';
import { ClientError } from '../client-error.ts';
import { Connection } from '../connection.ts';
import { connectToLeader, refusedForMs, ServerList } from '../leader.ts';
import { askRoute } from '../route.ts';
import type { Dial } from '../socket.ts';

/** A server in the cluster's configuration. */
export type Member = ResponseOf<'servers'>['servers'][number];

/** A server's failure domain and weight. */
export type Description = ResponseOf<'metadata'>;

/**
 * Lists and changes the members of a cluster through its leader. Each call searches for the leader
 * until its signal is aborted, or until all servers have been refusing connections for
 * `refusedForMs`. The request itself is never retried.
 */
export class Cluster {
  readonly #servers: ServerList;

  /** @param dial connects to a server. The default does not use TLS */
  constructor(servers: readonly string[], dial: Dial = connectTo) {
    this.#servers = new ServerList(servers, dial);
  }

  /** Waits until the cluster has a leader, and returns its address. */
  async leader(signal?: AbortSignal): Promise<string> {
    const connection = await connectToLeader(this.#servers, signal, refusedForMs);
    connection.close();
    return connection.address;
  }

  /** Returns the leader, and the members in the order in which they were added. */
  async members(signal?: AbortSignal): Promise<{ leader: string; members: readonly Member[] }> {
    const { address, response } = await this.#askLeader(
      { kind: 'cluster', format: 1n },
      'servers',
      signal,
    );
    return { leader: address, members: response.servers };
  }

  /**
   * Returns the replication progress of each voter and standby. The list is empty if the leader is
   * a C server, which does not support this request.
   */
  async logs(signal?: AbortSignal): Promise<readonly MemberLog[]> {
    try {
      const { response } = await this.#askLeader({ kind: 'logs', format: 1n }, 'logs', signal);
      return response.logs;
    } catch (error) {
      if (isUnknownRequest(error)) return [];
      throw error;
    }
  }

  /**
   * Adds the calling server, which must already be serving at `address`, to the cluster. If a
   * member with the same address has lost its data, the calling server replaces that member. If the
   * leader runs C dqlite, which has no join request, this falls back to a plain `add`.
   */
  async join(id: bigint, address: string, signal?: AbortSignal): Promise<void> {
    try {
      await this.#askLeader({ kind: 'join', id, address }, 'empty', signal);
    } catch (error) {
      if (!isUnknownRequest(error)) throw error;
      await this.add(id, address, signal);
    }
  }

  /** Adds a server as a spare. */
  async add(id: bigint, address: string, signal?: AbortSignal): Promise<void> {
    await this.#askLeader({ kind: 'add', id, address }, 'empty', signal);
  }

  /**
   * Changes a member's role, and resolves once the change is committed. A new voter first catches
   * up with the leader's log.
   * @param force apply the change even if it leaves too few voters for a quorum
   */
  async assign(id: bigint, role: Role, signal?: AbortSignal, force = false): Promise<void> {
    const fields = { id, role: BigInt(clientRoleNumber(role)) };
    await this.#change(
      { kind: 'assign', ...fields },
      { kind: 'forceAssign', ...fields },
      force,
      signal,
    );
  }

  /**
   * Removes a member, and resolves once the change is committed.
   * @param force see `assign`
   */
  async remove(id: bigint, signal?: AbortSignal, force = false): Promise<void> {
    await this.#change({ kind: 'remove', id }, { kind: 'forceRemove', id }, force, signal);
  }

  /**
   * Transfers leadership to the given member. If `id` is 0, the current leader chooses its
   * successor.
   */
  async transfer(id: bigint, signal?: AbortSignal): Promise<void> {
    await this.#askLeader({ kind: 'transfer', id }, 'empty', signal);
  }

  /** Looks up a member's name in advance, unless the member is behind a tunnel. Never rejects. */
  async resolve({ address }: Member, signal?: AbortSignal): Promise<void> {
    const host = hostOf(address);
    if (host === undefined || this.#servers.isHidden(address)) return;
    await this.#servers.dial.resolver?.resolve(host, signal).catch(() => {});
  }

  /**
   * Returns the member at `address`, without waiting for a leader. Returns undefined if the address
   * can only be dialed as it is: the servers do not list it, or have no leader and are not hidden.
   */
  memberAt(address: string, signal: AbortSignal): Promise<Member | undefined> {
    const answered = new AbortController();
    const ended = anySignal([signal, answered.signal]);
    const ask = async (server: string): Promise<Member | undefined> => {
      const connection = await this.#servers.connect(server, ended);
      try {
        const hasLeader = (await askRoute(connection, ended, 'immediate')).address !== '';
        const { servers } = await connection.ask({ kind: 'cluster', format: 1n }, 'servers', ended);
        if (!hasLeader && servers.some((member) => member.address === server)) return undefined;
        return servers.find((member) => member.address === address);
      } finally {
        connection.close();
      }
    };
    return Promise.any(this.#servers.addresses.map(ask))
      .catch(() => undefined)
      .finally(() => answered.abort());
  }

  /**
   * Returns a member's failure domain and weight.
   * @param memberMs limits the wait for the member itself, but not the way to the leader
   */
  describe({ address, id }: Member, signal?: AbortSignal, memberMs?: number): Promise<Description> {
    const direct = { kind: 'describe', format: 0n } as const;
    const indirect = { kind: 'describeMember', format: 0n, id } as const;
    return this.#askMember(address, direct, indirect, 'metadata', signal, memberMs);
  }

  /** Sets a member's weight until it restarts. */
  async setWeight({ address, id }: Member, weight: bigint, signal?: AbortSignal): Promise<void> {
    const indirect = { kind: 'weighMember', format: 0n, id, weight } as const;
    await this.#askMember(address, { kind: 'weight', weight }, indirect, 'empty', signal);
  }

  /** Sends `direct` to a member if its address leads there, and else `indirect` to the leader. */
  async #askMember<K extends Response['kind']>(
    address: string,
    direct: Request,
    indirect: Request,
    kind: K,
    signal: AbortSignal | undefined,
    memberMs?: number,
  ): Promise<ResponseOf<K>> {
    const leader = await connectToLeader(this.#servers, signal, refusedForMs);
    try {
      if (leader.isIndirect) return await leader.ask(indirect, kind, signal);
      const limit = memberMs === undefined ? signal : AbortSignal.timeout(memberMs);
      const member = await this.#servers.connect(address, limit).catch((error) => {
        // A C leader cannot pass the request on.
        if (leader.route?.self === undefined || limit?.aborted) throw error;
      });
      if (member === undefined) return await leader.ask(indirect, kind, signal);
      return await member.ask(direct, kind, limit).finally(() => member.close());
    } finally {
      leader.close();
    }
  }

  async #change(
    plain: Request,
    forced: Request,
    force: boolean,
    signal: AbortSignal | undefined,
  ): Promise<void> {
    try {
      await this.#askLeader(force ? forced : plain, 'empty', signal);
    } catch (error) {
      if (!force || !isUnknownRequest(error)) throw error;
      // C dqlite has no forced variant of the request, so fall back to the plain one, which it
      // accepts even if the change endangers the quorum.
      await this.#askLeader(plain, 'empty', signal);
    }
  }

  async #askLeader<K extends Response['kind']>(
    request: Request,
    kind: K,
    signal: AbortSignal | undefined,
  ): Promise<{ address: string; response: ResponseOf<K> }> {
    const connection = await connectToLeader(this.#servers, signal, refusedForMs);
    try {
      return { address: connection.address, response: await connection.ask(request, kind, signal) };
    } finally {
      connection.close();
    }
  }
}

/**
 * Reports whether the error means that the server (usually a C server) does not support
 * the request. Such a server either rejects the request's schema version, or ignores it and sends a
 * different type of response.
 */
export function isUnknownRequest(error: unknown): boolean {
  if (!(error instanceof ClientError)) return false;
  return error.wire === errorTable.unrecognizedSchema.wire || error.code === 'protocol';
}

/** Asks one server for its failure domain and weight. */
export function describeServer(
  address: string,
  signal?: AbortSignal,
  dial?: Dial,
): Promise<Description> {
  return askServer(address, { kind: 'describe', format: 0n }, 'metadata', signal, dial);
}

/** Sets a server's weight. The value lasts until the server restarts. */
export async function setWeight(
  address: string,
  weight: bigint,
  signal?: AbortSignal,
  dial?: Dial,
): Promise<void> {
  await askServer(address, { kind: 'weight', weight }, 'empty', signal, dial);
}

/**
 * Asks a server for its identity and state. C dqlite does not support this request.
 * @param proposal during bootstrap, the new cluster that the caller proposes to create
 */
export async function reportOf(
  address: string,
  proposal?: Founding,
  signal?: AbortSignal,
  dial?: Dial,
): Promise<Report> {
  const text = proposal === undefined ? '' : toWireJson(proposal);
  const request = { kind: 'inquire', format: 0n, proposal: text } as const;
  return readReport((await askServer(address, request, 'report', signal, dial)).report);
}

/** Returns the report of whichever process the server at `address` reaches as the member `id`. */
export async function memberReportVia(
  address: string,
  id: bigint,
  signal: AbortSignal,
  dial: Dial,
): Promise<Report> {
  const request = { kind: 'inquireMember', format: 0n, id } as const;
  return readReport((await askServer(address, request, 'report', signal, dial)).report);
}

/**
 * Fetches a database page from a server. Returns undefined if the server does not have the page.
 */
export async function pageOf(
  address: string,
  { database: filename, number }: { readonly database: string; readonly number: number },
  signal?: AbortSignal,
  dial?: Dial,
): Promise<Uint8Array | undefined> {
  const request = { kind: 'page', format: 0n, filename, number } as const;
  const { content } = await askServer(address, request, 'page', signal, dial);
  return content.length === 0 ? undefined : content;
}

/** Asks a server for the current leader. Returns undefined if the server knows of none. */
export async function leaderKnownBy(
  address: string,
  signal?: AbortSignal,
  dial?: Dial,
): Promise<{ id: bigint; address: string } | undefined> {
  const connection = await Connection.open(address, signal, dial ?? connectTo, maxResponseBytes);
  const leader = await askRoute(connection, signal).finally(() => connection.close());
  return leader.id === 0n ? undefined : { id: leader.id, address: leader.address };
}

/** Asks a server for its list of members, which may lag behind the leader's. */
export async function membersKnownBy(
  address: string,
  signal?: AbortSignal,
  dial?: Dial,
): Promise<readonly Member[]> {
  const response = await askServer(
    address,
    { kind: 'cluster', format: 1n },
    'servers',
    signal,
    dial,
  );
  return response.servers;
}

/**
 * Responses about a server and its cluster are small. To bound memory use, a larger response closes
 * the connection.
 */
const maxResponseBytes = 1024 * 1024;

/** Sends one request to a server over a new connection, and returns the response. */
export async function askServer<K extends Response['kind']>(
  address: string,
  request: Request,
  kind: K,
  signal: AbortSignal | undefined,
  dial: Dial = connectTo,
): Promise<ResponseOf<K>> {
  const connection = await Connection.open(address, signal, dial, maxResponseBytes);
  try {
    return await connection.ask(request, kind, signal);
  } finally {
    connection.close();
  }
}
