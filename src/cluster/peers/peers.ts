import type { Readable } from 'node:stream';
import { assert } from '../../base/assert.ts';
import type { Clock } from '../../base/clock.ts';
import { WireError } from '../../base/errors.ts';
import type { ServerId, Term } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import type { Random } from '../../base/random.ts';
import type { Memory, MoveRules } from '../../protocol/milestones.ts';
import { type ContactFailure, readMemory } from '../../protocol/report.ts';
import { keepaliveOffer } from '../../protocol/snapshot-messages.ts';
import type { Outbound, Sender, Transition } from '../../raft/events.ts';
import type { RaftStore, Transport, TransportEvents } from '../../raft/ports.ts';
import type { Server, Snapshot } from '../../raft/types.ts';
import { connectTo } from '../../runtime/native/endpoints.ts';
import { knownServersBehind } from '../../wire/dialing/shared-names.ts';
import { contactFailureOf } from '../../wire/queries/contact-failure.ts';
import { listedServers } from '../../wire/queries/listed-servers.ts';
import type { OwnPagesUse } from '../catch-up/snapshot-assembly.ts';
import type { Introduction } from './introduction.ts';
import { MovedMembers } from './moved-members.ts';
import { PeerConnection } from './peer-connection.ts';
import { type Dial, introduction, peerDial } from './peer-dial.ts';
import type { PeerLimits } from './peer-limits.ts';
import { type LinkDependencies, type LinkState, PeerLink } from './peer-link.ts';
import { type PeerQueries, peerQueriesWith } from './peer-queries.ts';
import { type Newcomer, PeerVetting } from './peer-vetting.ts';
import { WarningLimit } from './warning-limit.ts';

export interface PeersDependencies {
  /**
   * This server's id and address, as sent in CONNECT. The address must match the one in the cluster
   * configuration exactly.
   */
  readonly self: Sender;
  readonly limits: PeerLimits;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly store: Pick<RaftStore, 'receiveSnapshot'>;
  readonly events: TransportEvents;
  /** The addresses of the servers that this server was configured to join. */
  readonly join: readonly string[];
  /** Connects to other servers. Defaults to real sockets; tests override it. */
  readonly dial?: Dial;
  /**
   * Queries other servers about their cluster. Defaults to the client library; tests override it.
   */
  readonly queries?: PeerQueries;
  /** Returns this server's memory of the members, if it keeps one. */
  readonly rules?: () => MoveRules | undefined;
  /** Called with a member's memory, before any later message from that member is delivered. */
  readonly remembers?: (from: Sender, memory: Memory) => void;
  /** Returns the addresses that `join` currently resolves to. Tests override it. */
  readonly listed?: () => Promise<readonly string[]>;
}

/** The state of the connections between this server and one peer. */
export interface PeerStatus {
  readonly id: ServerId;
  /** The address that this server dials. Undefined until the first message is sent to the peer. */
  readonly address: string | undefined;
  /** The state of the connection from this server to the peer. */
  readonly outbound: LinkState;
  /** Whether the peer is connected to this server. */
  readonly inbound: boolean;
  readonly queuedBytes: number;
  /** Why the outbound connection last broke or failed to open. */
  readonly lastError: string | undefined;
  /** Set while the outbound connection cannot be opened. */
  readonly failure?: ContactFailure;
}

/**
 * Sends and receives Raft messages using C dqlite's peer protocol. Each pair of servers has two
 * one-way connections: a server writes on the one that it opened, and reads from the one that its
 * peer opened.
 */
export class Peers implements Transport {
  /** Whether another server has ever connected in order to reach this one. */
  wasDialed = false;
  readonly #deps: PeersDependencies;
  readonly #linkParts: LinkDependencies;
  readonly #warnings: WarningLimit;
  /** The outbound links, with the most recently used last. */
  readonly #links = new Map<ServerId, PeerLink>();
  /** The inbound connections. */
  readonly #inbound = new Map<ServerId, PeerConnection>();
  readonly #vetting: PeerVetting;
  readonly #moved: MovedMembers;
  /** The members that can report which pages of a snapshot they are missing. */
  readonly #comparing = new Set<ServerId>();
  /** The members that understand `memory` messages. */
  readonly #remembering = new Set<ServerId>();
  readonly #ownPages: OwnPagesUse = { allowed: true };
  #leader: ServerId | undefined;
  #paused = false;
  #closed = false;

  constructor(deps: PeersDependencies) {
    this.#deps = deps;
    this.#warnings = new WarningLimit(deps.clock, deps.limits.warningIntervalMs);
    this.#linkParts = {
      introduction: (id) => introduction(deps.self, id, this.#moved.cluster, this.#memoryFor(id)),
      limits: deps.limits,
      clock: deps.clock,
      random: deps.random,
      dial: deps.dial ?? peerDial(connectTo),
      logger: deps.logger,
      unreachable: (peer) => deps.events.unreachable(peer),
    };
    const queries = deps.queries ?? peerQueriesWith(connectTo);
    const { join: cluster, self } = deps;
    const listed = async () => (await listedServers({ address: self.address, cluster })).entries;
    const greet = (member: Sender): void => this.shareMemory([member]);
    this.#moved = new MovedMembers({
      listed,
      ...deps,
      queries,
      greet,
      warn: this.#warn.bind(this),
    });
    this.#vetting = new PeerVetting({
      ...deps,
      get join() {
        return cluster.flatMap((one) => [one, ...knownServersBehind(one, connectTo.resolver)]);
      },
      queries,
      moved: this.#moved,
      admit: (newcomer, address) => this.#admit(newcomer, address),
      // All rejected servers share one rate limit, so that a server cannot flood the log by
      // reconnecting with a new id each time.
      refused: (sender, why) => this.#warn(sender, why, 'refused a server', 0n),
    });
  }

  send({ to, message }: Outbound): void {
    if (this.#closed) return;
    assert(message.kind !== 'installSnapshot', 'snapshots leave by sendSnapshot');
    this.#linkTo(to).send(message);
  }

  flush(): void {
    for (const link of this.#links.values()) link.flush();
  }

  /**
   * Sends a snapshot, and resolves to whether all of it was written. The caller must release the
   * data.
   */
  sendSnapshot(to: Server, term: Term, { meta, data }: Snapshot): Promise<boolean> {
    if (this.#closed) return Promise.resolve(false);
    const header = {
      kind: 'installSnapshot',
      term,
      lastIndex: meta.index,
      lastTerm: meta.term,
      configurationIndex: meta.configurationIndex,
      configuration: meta.configuration,
      dataSize: data.sizeBytes,
    } as const;
    return this.#linkTo(to).sendSnapshot(header, data, this.#comparing.has(to.id));
  }

  /**
   * Aborts all outgoing snapshots. Only a leader sends snapshots, so call this when this server
   * steps down.
   */
  abandonSnapshots(): void {
    for (const link of this.#links.values()) link.abandonSnapshot();
  }

  /**
   * Takes over a connection on which another server has sent CONNECT, and starts reading once
   * `PeerVetting` admits that server. Each member has one inbound connection, so a new one
   * replaces the old.
   * @param leftover bytes already received after CONNECT
   */
  adopt(stream: Readable, sender: Introduction, leftover: Buffer): void {
    const why = this.#closed ? undefined : this.#rejectionReason(sender);
    if (why !== undefined) this.#warn(sender, why, 'refused a server', 0n);
    else this.wasDialed = true;
    if (this.#closed || why !== undefined) stream.destroy();
    else this.#vetting.arrived({ stream, sender, leftover });
  }

  /**
   * Returns a reason to reject a server regardless of the membership, or undefined if there is
   * none.
   */
  #rejectionReason({ cluster, meant }: Introduction): string | undefined {
    const own = this.#moved.cluster;
    if (cluster !== undefined && cluster !== (own ?? cluster)) {
      return `it belongs to cluster ${cluster}, and this server to cluster ${own}`;
    }
    // Reject a connection that was meant for another server, whose address this server may have
    // taken over. Otherwise, this server could count a vote that was granted to the other server as
    // a vote for itself.
    const { id } = this.#deps.self;
    const isMeant = meant === undefined || meant === id;
    return isMeant ? undefined : `it wants to reach server ${meant}, and this is server ${id}`;
  }

  /** Starts announcing this cluster name to peers, and rejecting peers with a different one. */
  useCluster(name: string): void {
    this.#moved.cluster = name;
  }

  /** Sends this server's memory to these members, either in a message or in CONNECT. */
  shareMemory(members: readonly Sender[]): void {
    const { committed, lineage, milestones } = this.#deps.rules?.() ?? {};
    if (this.#closed || lineage === undefined) return;
    const memory = JSON.stringify({ committed, lineage, milestones });
    for (const member of members) {
      if (this.#remembering.has(member.id)) this.#linkTo(member).send({ kind: 'memory', memory });
      else this.#linkTo(member).open();
    }
  }

  /** See `MovedMembers.refusal`. */
  get refusedMove(): string | undefined {
    return this.#moved.refusal;
  }

  /** Call this whenever the membership or the leader changes. */
  raftStateChanged(raftState: Transition): void {
    this.#leader = raftState.leader?.id;
    this.#moved.raftStateChanged(raftState);
    this.#vetting.raftStateChanged(raftState);
    // A link between followers carries no messages, but `status` must not show a former address.
    for (const member of raftState.configuration.servers)
      this.#links.get(member.id)?.moveTo(this.#moved.addressOf(member));
    for (const connection of this.#inbound.values()) connection.abortSnapshotBefore(raftState.term);
  }

  /**
   * Stops reading from all peers until `resumeReading`. This provides backpressure when too much
   * data is queued for the disk or the state machine.
   */
  pauseReading(): void {
    this.#paused = true;
    for (const connection of this.#inbound.values()) connection.pause();
  }

  resumeReading(): void {
    this.#paused = false;
    for (const connection of this.#inbound.values()) connection.resume();
  }

  /** Returns the connection state of every current or former peer. */
  status(): PeerStatus[] {
    const ids = new Set([...this.#links.keys(), ...this.#inbound.keys()]);
    return [...ids].map((id) => {
      const link = this.#links.get(id);
      const error = link?.isFailing ? link.lastError : undefined;
      return {
        id,
        address: link?.address,
        outbound: link?.state ?? 'idle',
        inbound: this.#inbound.has(id),
        queuedBytes: link?.queuedBytes ?? 0,
        lastError: link?.lastError?.message,
        ...(error && { failure: contactFailureOf(error) }),
      };
    });
  }

  /** Closes every connection. */
  close(): void {
    this.#closed = true;
    this.#moved.close();
    this.#vetting.close();
    for (const link of this.#links.values()) link.close();
    for (const connection of this.#inbound.values()) connection.destroy();
    this.#links.clear();
    this.#inbound.clear();
  }

  /** Leaves out the other members, because older releases limit the size of CONNECT. */
  #memoryFor(to: ServerId): string | undefined {
    const { committed, lineage, milestones = {} } = this.#deps.rules?.() ?? {};
    const both = [this.#deps.self.id, to].map((id) => [id, milestones[String(id)]]);
    return lineage && JSON.stringify({ committed, lineage, milestones: Object.fromEntries(both) });
  }

  #remembers(from: Sender, memory = '{}'): void {
    try {
      this.#deps.remembers?.(from, readMemory(memory));
    } catch (error) {
      if (!(error instanceof WireError)) throw error;
      this.#warn(from, error.message, 'ignored the memory of a server');
    }
  }

  #linkTo(to: Outbound['to']): PeerLink {
    const { id } = to;
    const address = this.#moved.addressOf(to);
    let link = this.#links.get(id);
    this.#links.delete(id);
    if (link === undefined) {
      this.#makeRoomForLink();
      link = new PeerLink(id, address, this.#linkParts);
    }
    this.#links.set(id, link);
    link.moveTo(address);
    return link;
  }

  #makeRoomForLink(): void {
    const [oldest] = this.#links;
    if (this.#links.size < this.#deps.limits.links || oldest === undefined) return;
    oldest[1].close();
    this.#links.delete(oldest[0]);
  }

  /**
   * Starts reading a member's messages. Responses are sent to `address`, which has been verified.
   */
  #admit(
    { stream, sender: { comparesPages, id, isWitness, memory }, leftover }: Newcomer,
    address: string,
  ): void {
    this.#moved.found(id, address);
    if (memory === undefined) this.#remembering.delete(id);
    else this.#remembering.add(id);
    if (comparesPages === true) this.#comparing.add(id);
    else this.#comparing.delete(id);
    const older = this.#inbound.get(id);
    if (older !== undefined) {
      older.destroy();
      this.#inbound.delete(id);
      this.#links.get(id)?.reconnectIfStale();
    }
    this.#links.get(id)?.skipBackoff();
    const sender = { id, address, ...(isWitness && { isWitness }) };
    this.#remembers(sender, memory);
    if (memory !== undefined) this.shareMemory([sender]);
    const connection = new PeerConnection(stream, sender, this.#connectionParts(), (error) => {
      const wasNewest = this.#inbound.get(id) === connection;
      if (wasNewest) this.#inbound.delete(id);
      if (error !== undefined) {
        this.#warn(sender, error.message, 'closed the connection of a server');
      }
      if (wasNewest) this.#deps.events.disconnected(id);
    });
    this.#inbound.set(id, connection);
    connection.start(leftover, this.#paused);
  }

  #connectionParts(): ConstructorParameters<typeof PeerConnection>[2] {
    const { limits, clock, store, events } = this.#deps;
    return {
      limits,
      clock,
      store,
      events: {
        received: (from, message) => {
          this.#links.get(from.id)?.heard();
          events.received(from, message);
        },
        messageArriving: (peer) => events.messageArriving(peer),
        snapshotArriving: (from, term) => events.snapshotArriving(from, term),
        remembers: (from, memory) => this.#remembers(from, memory),
        lacksPages: (from, response) => {
          const link = this.#links.get(from.id);
          link?.heard();
          if (response.offer === keepaliveOffer) events.snapshotKeepalive(from.id, response.term);
          else link?.lacksPages(response);
        },
      },
      respond: (to, response) => {
        if (!this.#closed) this.#linkTo(to).send(response);
      },
      ownPages: this.#ownPages,
      onLargeMessage: () => this.#limitUnfinished(),
    };
  }

  /**
   * Closes connections until their partially received messages fit in the memory limit, starting
   * with the connection that buffers the most. The leader's connection is exempt, since only
   * leaders need to send large messages.
   */
  #limitUnfinished(): void {
    const held = [...this.#inbound.values()].sort((a, b) => b.unfinishedBytes - a.unfinishedBytes);
    let bytes = held.reduce((sum, { unfinishedBytes }) => sum + unfinishedBytes, 0);
    for (const connection of held) {
      if (bytes <= this.#deps.limits.unfinishedBytes) return;
      if (connection.sender.id === this.#leader) continue;
      bytes -= connection.unfinishedBytes;
      connection.fail(new Error('incomplete messages are using too much memory'));
    }
  }

  #warn(sender: Sender, reason: string, message: string, about: bigint = sender.id): void {
    if (!this.#warnings.allows(about)) return;
    this.#deps.logger.warn({ peer: sender.id, address: sender.address, reason }, message);
  }
}
