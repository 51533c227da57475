import { type Core, currentTerm, type Leader, servers } from './core.ts';
import type { Transition } from './events.ts';
import { replicationTargets } from './replication.ts';
import type { Configuration, Index, Instant, Role, ServerId, Term } from './types.ts';

/** The detailed state of a Raft server, for operators and metrics. */
export interface RaftStatus {
  readonly id: ServerId;
  readonly state: Transition['state'];
  readonly term: Term;
  readonly votedFor: ServerId | undefined;
  /** The leader's id, if its connection broke and it has not been heard from since. */
  readonly suspected: ServerId | undefined;
  /** The servers that have granted their vote in the current election. */
  readonly votes: readonly ServerId[];
  /** The highest commit index that this server has heard of. It may be ahead of the local log. */
  readonly clusterCommit: Index;
  readonly commitIndex: Index;
  readonly appliedIndex: Index;
  readonly firstIndex: Index;
  readonly lastIndex: Index;
  readonly lastTerm: Term;
  readonly durableIndex: Index;
  readonly snapshotIndex: Index;
  /** The total payload size of the entries not yet passed to the state machine. */
  readonly uncommittedBytes: number;
  readonly configuration: Configuration;
  readonly configurationIndex: Index;
  /** When this server last heard from a leader, or -Infinity if it never has. */
  readonly heardAt: Instant;
  /** The other members. Empty if this server is not the leader. */
  readonly peers: readonly PeerStatus[];
}

/** The leader's view of another member. See `Progress` for the meaning of the fields. */
export interface PeerStatus {
  readonly id: ServerId;
  readonly address: string;
  readonly role: Role;
  /** `idle` means that the member is a spare and is not sent any messages. */
  readonly state: 'probe' | 'pipeline' | 'snapshot' | 'idle';
  readonly match: Index;
  readonly next: Index;
  readonly heardAt: Instant;
  readonly followedAt: Instant;
  readonly lostEntries: boolean;
  readonly isWitness: boolean;
  readonly responseMs: number | undefined;
  readonly lacksSpace: boolean;
  /** Whether the member's responses have had none of the fields that dqlited adds to C dqlite's. */
  readonly respondsLikeC: boolean;
  /** Whether the member has yet to acknowledge a snapshot that the leader has tried to send it. */
  readonly lacksSnapshot: boolean;
}

export function statusOf(core: Core): RaftStatus {
  const { log, state } = core;
  const voting = state.kind === 'preCandidate' || state.kind === 'candidate';
  return {
    id: core.options.id,
    state: state.kind,
    term: currentTerm(core),
    votedFor: core.vote.votedFor,
    suspected: state.kind === 'follower' && state.suspected ? state.leader?.id : undefined,
    votes: voting ? [...state.granted] : [],
    clusterCommit: Math.max(core.commitIndex, core.leaderCommit) as Index,
    commitIndex: core.commitIndex,
    appliedIndex: core.appliedIndex,
    firstIndex: log.firstIndex,
    lastIndex: log.lastIndex,
    lastTerm: log.lastTerm,
    durableIndex: log.durableIndex,
    snapshotIndex: log.snapshotIndex,
    uncommittedBytes: core.unappliedBytes,
    configuration: log.configuration.configuration,
    configurationIndex: log.configuration.index,
    heardAt: state.kind === 'follower' ? state.heardAt : core.now,
    peers: state.kind === 'leader' ? peersOf(core, state) : [],
  };
}

function peersOf(core: Core, leader: Leader): PeerStatus[] {
  const active = new Set(replicationTargets(core, leader).map(({ server }) => server.id));
  return servers(core).flatMap(({ id, address, role }) => {
    const progress = leader.progress.get(id);
    if (progress === undefined) return [];
    const { responseMs, followedAt, heardAt, isWitness, lacksSpace, match, next, lostEntries } =
      progress;
    const health = { heardAt, followedAt, lostEntries, responseMs, lacksSpace };
    const state = active.has(id) ? progress.state : 'idle';
    const respondsLikeC = !progress.echoesRounds && !progress.reportsStanding;
    const catchUp = { respondsLikeC, lacksSnapshot: match < progress.snapshotIndex };
    return [{ id, address, role, isWitness, state, match, next, ...health, ...catchUp }];
  });
}
