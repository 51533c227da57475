import { type Core, currentTerm, type Leader, servers } from './core.ts';
import type { Transition } from './events.ts';
import { fed } from './replication.ts';
import type { Configuration, Index, Instant, Role, ServerId, Term } from './types.ts';

/** The state of a Raft server in detail, for operators and metrics. */
export interface RaftStatus {
  readonly id: ServerId;
  readonly state: Transition['state'];
  readonly term: Term;
  readonly votedFor: ServerId | undefined;
  /** The leader, if its connection has broken and it was not heard since. */
  readonly suspected: ServerId | undefined;
  /** The servers that have granted their vote in the present election. */
  readonly votes: readonly ServerId[];
  /** What the cluster has committed, as far as this server has heard. It may be more than this server has. */
  readonly clusterCommit: Index;
  readonly commitIndex: Index;
  readonly appliedIndex: Index;
  readonly firstIndex: Index;
  readonly lastIndex: Index;
  readonly durableIndex: Index;
  readonly snapshotIndex: Index;
  /** The data size of the entries that the state machine has not got yet. */
  readonly uncommittedBytes: number;
  readonly configuration: Configuration;
  readonly configurationIndex: Index;
  /** When a leader was last heard; -Infinity if never. */
  readonly heardAt: Instant;
  /** The other members. Empty if this server is not the leader. */
  readonly peers: readonly PeerStatus[];
}

/** What the leader knows about another member. The fields are those of `Progress`. */
export interface PeerStatus {
  readonly id: ServerId;
  readonly address: string;
  readonly role: Role;
  /** `idle` means that the member gets no messages, because it is a spare. */
  readonly state: 'probe' | 'pipeline' | 'snapshot' | 'idle';
  readonly match: Index;
  readonly next: Index;
  readonly heardAt: Instant;
  readonly followedAt: Instant;
  readonly wentBack: boolean;
  readonly isWitness: boolean;
  readonly answerMs: number | undefined;
  readonly lacksSpace: boolean;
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
  const active = new Set(fed(core, leader).map(({ server }) => server.id));
  return servers(core).flatMap(({ id, address, role }) => {
    const progress = leader.progress.get(id);
    if (progress === undefined) return [];
    const { answerMs, followedAt, heardAt, isWitness, lacksSpace, match, next, wentBack } =
      progress;
    const health = { heardAt, followedAt, wentBack, answerMs, lacksSpace };
    const state = active.has(id) ? progress.state : 'idle';
    return [{ id, address, role, isWitness, state, match, next, ...health }];
  });
}
