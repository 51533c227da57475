import { unreachable } from '../base/assert.ts';
import type { Random } from '../base/random.ts';
import { admitElectors, admitIfCaughtUp, newAdmission, onOutdated } from './admission.ts';
import { type CommittedRangeInMemory, committedFrom } from './committed-log.ts';
import { noContact } from './contact.ts';
import { onLedElsewhere } from './contradiction.ts';
import {
  after,
  type Core,
  currentTerm,
  findServer,
  forever,
  isSoleVoter,
  type Leader,
  never,
  restartTimer,
} from './core.ts';
import {
  decidingConsents,
  hasWon,
  onRequestVote,
  onRequestVoteResult,
  onTimeoutNow,
  suspectLeader,
  tickElection,
} from './election.ts';
import type { Effects, Event, Sender, Transition } from './events.ts';
import {
  onAppendEntries,
  onCommitted,
  onInstallSnapshot,
  onMessageArriving,
  onSnapshotArriving,
  useCommitted,
} from './following.ts';
import { mayHaveLeader, newInquiry, standbyWaitMs } from './inquiry.ts';
import { renewLeaderLease } from './leader-lease.ts';
import { becomeLeader, checkQuorum, scheduleHeartbeats } from './leadership.ts';
import { Log } from './log.ts';
import { advanceChange, advanceParting, depose, isDeposed, onChange } from './membership.ts';
import type { PeerMessage } from './messages.ts';
import type { RaftOptions } from './options.ts';
import { Outbox } from './outbox.ts';
import { advanceReads, onRead, proveByEntry } from './reads.ts';
import { onEntriesRead } from './released-entries.ts';
import type { ReleasedEntry } from './released-entry.ts';
import {
  advanceCommit,
  appendEntry,
  applyCommitted,
  onAppendEntriesResult,
  replicate,
} from './replication.ts';
import {
  expireSnapshots,
  neededFrom,
  onSnapshotKeepalive,
  onSnapshotShipped,
  onSnapshotTaken,
  takeWhenDue,
} from './snapshots.ts';
import { spaceIn } from './space.ts';
import { plainFormat } from './state-format.ts';
import { type RaftStatus, statusOf } from './status.ts';
import { advanceTermCheck, newTermCheck } from './term-skip.ts';
import { isCredible } from './terms.ts';
import { Timing } from './timing.ts';
import { advanceTransfer, handOverAsWitness, onTransfer } from './transfer.ts';
import type { Entry, Index, Instant, SnapshotMeta, Term, Vote } from './types.ts';

export type { RaftOptions } from './options.ts';
export { raftOptions } from './options.ts';

/**
 * The amount of log that an idle server caches in memory for slightly lagging followers. The rest
 * stays on disk.
 */
export const idleLogBytes = 1 << 20;

/** A server's initial state: the current time and the contents of its data directory. */
export interface RaftStart {
  readonly now: Instant;
  readonly vote: Vote;
  readonly snapshot: SnapshotMeta | undefined;
  /**
   * All entries on disk. They are contiguous, and there is no gap between the snapshot and the
   * first entry.
   */
  readonly entries: readonly Entry[];
  /** The entries that precede `entries`, if the log does not fit in memory (see `Loaded.older`). */
  readonly older?: readonly (Entry | ReleasedEntry)[] | undefined;
  /** See `Loaded.awaitsAdmission`. */
  readonly awaitsAdmission?: boolean;
  /** Whether the data directory is known to be behind what another member remembers. */
  readonly isOutdated?: boolean;
}

/**
 * The Raft algorithm for one server, with no I/O, timers or promises: `step` takes an event and
 * returns the work to be done. It is deterministic, so the same events, times and random numbers
 * always produce the same effects. The driver (driver.ts) executes the effects.
 */
export class Raft {
  readonly #core: Core;
  #transition: Transition;

  constructor(options: RaftOptions, start: RaftStart, random: Random, format = plainFormat) {
    const log = new Log(start.snapshot, start.entries, start.older, format);
    if (start.snapshot !== undefined) {
      log.compact(start.snapshot, options.snapshotTrailing, options.snapshotTrailingBytes);
    }
    const { now, vote } = start;
    // Act as if a leader had just been heard from, because this server may have heard from one just
    // before it crashed. That leader's lease relies on this server not voting for anyone else for
    // one election timeout.
    const isNew = isBeforeFirstLeader(vote, log) && !start.awaitsAdmission;
    const heardAt = isNew ? never : now;
    const hasPeers = log.configuration.configuration.servers.length > 1;
    this.#core = {
      options,
      random,
      log,
      outbox: new Outbox(),
      now,
      suspendedMs: 0,
      formerPromiseUntil: after(heardAt, options.maxPromiseMs),
      admission: start.awaitsAdmission ? newAdmission(random) : undefined,
      termCheck: options.maxTermSkip > 0 && !isNew && hasPeers ? newTermCheck() : undefined,
      vote,
      state: {
        kind: 'follower',
        leader: undefined,
        suspected: false,
        heardAt,
        promiseMs: options.electionTimeoutMs,
        leaderLeasePromiseMs: options.electionTimeoutMs,
        jitter: 0,
        postponed: false,
        electionAt: now,
      },
      hasYielded: false,
      contact: noContact(),
      timing: new Timing(options),
      silentLeader: undefined,
      lastLeader: undefined,
      contradiction: undefined,
      inquiry: isNew || start.awaitsAdmission ? undefined : newInquiry(now, options, random),
      start: { at: now, term: vote.term },
      leaderCommit: 0 as Index,
      commitIndex: log.snapshotIndex,
      heardCommitted: undefined,
      hasReadersUntil: never,
      appliedIndex: log.snapshotIndex,
      unappliedBytes: log.bytesSinceSnapshot,
      fromDisk: undefined,
      lacksSpace: false,
      durableWrite: 0,
      snapshots: {
        taking: false,
        sizeBytes: 0,
        wanted: false,
        replaces: false,
        gate: format.createGate(),
      },
    };
    if (start.isOutdated) onOutdated(this.#core);
    startFirstTimer(this.#core, isNew);
    this.#transition = transitionOf(this.#core);
  }

  /** Handles one event. `now` and `suspendedMs` (see `Core`) must never decrease. */
  step(event: Event, now: Instant, suspendedMs = 0): Effects {
    const core = this.#core;
    core.now = now;
    core.suspendedMs = suspendedMs;
    handle(core, event);
    settle(core);
    return core.outbox.take(this.#changed(), core.durableWrite);
  }

  /**
   * The time until which the leader can serve reads locally, or -Infinity if this server is not the
   * leader or holds no lease.
   */
  get leaderLeaseUntil(): Instant {
    return this.#core.state.kind === 'leader' ? this.#core.state.leaderLeaseUntil : never;
  }

  /** All entries up to this index are durable on this server. */
  get durableIndex(): Index {
    return this.#core.log.durableIndex;
  }

  get term(): Term {
    return currentTerm(this.#core);
  }

  /** The latest snapshot, which may not be durable yet. */
  get snapshot(): SnapshotMeta | undefined {
    return this.#core.log.snapshot;
  }

  /**
   * The oldest log entry that must be retained for a follower that is catching up, if any. See
   * `neededFrom` in snapshots.ts.
   */
  get neededFrom(): Index | undefined {
    return neededFrom(this.#core);
  }

  /**
   * Returns committed entries starting at `from`, up to `maxBytes` of data. See `committedFrom`.
   */
  committed(from: Index, maxBytes: number, now: Instant): CommittedRangeInMemory {
    return committedFrom(this.#core, from, maxBytes, now);
  }

  /** When the next `tick` is due, unless another event arrives first. */
  get nextDeadline(): Instant {
    const { state } = this.#core;
    if (state.kind === 'follower') {
      return Math.min(state.electionAt, this.#core.inquiry?.askAt ?? forever) as Instant;
    }
    if (state.kind !== 'leader') return Math.min(state.electionAt, state.askAgainAt) as Instant;
    return Math.min(state.beatAt, state.batchAt, state.transfer?.deadline ?? forever) as Instant;
  }

  /** This server's state in the cluster as of the last event. */
  get transition(): Transition {
    return this.#transition;
  }

  status(): RaftStatus {
    return statusOf(this.#core);
  }

  #changed(): Transition | undefined {
    const before = this.#transition;
    const now = transitionOf(this.#core);
    if (
      before.state === now.state &&
      before.term === now.term &&
      before.leader?.id === now.leader?.id &&
      before.leader?.address === now.leader?.address &&
      before.ready === now.ready &&
      before.transferring === now.transferring &&
      before.lacksSpace === now.lacksSpace &&
      before.refusesWrites === now.refusesWrites &&
      before.shouldHandOver === now.shouldHandOver &&
      before.awaitsAdmission === now.awaitsAdmission &&
      before.contradiction === now.contradiction &&
      before.configuration === now.configuration
    ) {
      return undefined;
    }
    this.#transition = now;
    return now;
  }
}

/**
 * Returns whether this server has yet to receive a term or entry from any leader, so that its log
 * holds at most the bootstrap entry. The first leader normally has term 2, but a C server that
 * bootstraps a cluster alone leads it, and appends entries, in term 1.
 */
function isBeforeFirstLeader(vote: Vote, log: Log): boolean {
  return vote.term < 2 && log.lastIndex < 2;
}

/**
 * Starts the initial election timer. A sole voter waits only for its standbys, provided that there
 * can be no other leader. A new cluster cannot have a leader yet, so its first election starts right
 * away. Pre-votes keep the servers from disrupting each other.
 */
function startFirstTimer(core: Core, isNew: boolean): void {
  const { now, options, state } = core;
  if (state.kind !== 'follower') return;
  if (isSoleVoter(core) && !mayHaveLeader(core)) {
    core.formerPromiseUntil = never;
    state.electionAt = after(now, standbyWaitMs(core));
    return;
  }
  restartTimer(core);
  if (isNew) state.electionAt = after(now, state.jitter * options.heartbeatMs);
}

function handle(core: Core, event: Event): void {
  switch (event.type) {
    case 'tick':
      tickElection(core);
      return;
    case 'receive':
      receive(core, event.from, event.message);
      advanceTermCheck(core, event.from, event.message);
      return;
    case 'propose':
      onPropose(core, event);
      return;
    case 'read':
      onRead(core, event.ticket);
      return;
    case 'committed':
      onCommitted(core, event.ticket, event.entry);
      return;
    case 'change':
      onChange(core, event.ticket, event.change);
      return;
    case 'transfer':
      onTransfer(core, event.ticket, event.to);
      return;
    case 'persisted':
      core.durableWrite = event.write;
      core.log.written(event.write);
      return;
    case 'outdated':
      onOutdated(core);
      return;
    case 'ledElsewhere':
      onLedElsewhere(core, event.from, event.entry);
      return;
    case 'space':
      core.lacksSpace = event.lacking;
      return;
    case 'filesDamaged':
      core.snapshots.replaces = true;
      core.snapshots.failedAt = undefined;
      return;
    case 'snapshotWanted':
      core.snapshots.wanted = true;
      return;
    case 'logRemoved':
      core.log.forgetUpTo(Math.min(event.index, core.log.snapshotIndex) as Index);
      return;
    case 'idle':
      core.log.release(core.appliedIndex, idleLogBytes);
      return;
    case 'snapshotTaken':
      onSnapshotTaken(core, event.meta, event.sizeBytes);
      return;
    case 'snapshotShipped':
      onSnapshotShipped(core, event.to, event.whole);
      return;
    case 'snapshotArriving':
      if (core.contradiction === undefined && isCredible(core, event.term))
        onSnapshotArriving(core, event.from, event.term);
      return;
    case 'messageArriving':
      onMessageArriving(core, event.peer);
      return;
    case 'snapshotKeepalive':
      onSnapshotKeepalive(core, event.peer, event.term);
      return;
    case 'entriesRead':
      onEntriesRead(core, event);
      return;
    case 'disconnected':
      suspectLeader(core, event.peer);
      return;
    case 'unreachable':
      if (core.state.kind === 'leader') core.state.progress.get(event.peer)?.becomeUnreachable();
      return;
    default:
      unreachable(event);
  }
}

function receive(core: Core, from: Sender, message: PeerMessage): void {
  const wrong = reasonToIgnore(core, from, message);
  if (wrong !== undefined) {
    if (message.kind === 'installSnapshot') core.outbox.discard(message.snapshot);
    core.outbox.ignore(from, wrong);
    return;
  }
  switch (message.kind) {
    case 'requestVote':
      onRequestVote(core, from, message);
      return;
    case 'requestVoteResult':
      onRequestVoteResult(core, from, message);
      return;
    case 'appendEntries':
      onAppendEntries(core, from, message);
      return;
    case 'appendEntriesResult':
      onAppendEntriesResult(core, from, message);
      return;
    case 'installSnapshot':
      onInstallSnapshot(core, from, message);
      return;
    case 'timeoutNow':
      onTimeoutNow(core, from, message);
      return;
    default:
      unreachable(message);
  }
}

/** Returns the reason to ignore this message, or undefined if it may be processed. */
function reasonToIgnore(core: Core, from: Sender, message: PeerMessage): string | undefined {
  if (core.contradiction !== undefined)
    return 'the history of this server differs from that of its cluster';
  if (from.id === core.options.id) return 'a peer with our own id';
  return isCredible(core, message.term) ? undefined : 'a term that is too far ahead of ours';
}

function onPropose(core: Core, event: Extract<Event, { type: 'propose' }>): void {
  const { state } = core;
  const leads =
    state.kind === 'leader' && event.term === currentTerm(core) && !core.options.isWitness;
  // Proposals are accepted even during a leadership transfer. The main thread, which submits them,
  // may not know about the transfer yet, and may already have run further transactions on top of
  // these. It stops proposing once it finds out (see raft-consensus.ts).
  for (const { ticket, command } of event.proposals) {
    if (!leads) core.outbox.refuse(ticket, 'notLeader');
    else state.tickets.set(appendEntry(core, 'command', command), ticket);
  }
}

/**
 * Makes all the progress that the event has enabled, such as winning an election, committing
 * entries and sending messages.
 */
function settle(core: Core): void {
  admitIfCaughtUp(core);
  if (hasWon(core)) {
    const consents = decidingConsents(core);
    becomeLeader(core);
    admitElectors(core, consents);
  }
  if (core.state.kind === 'leader') lead(core, core.state);
  else if (core.heardCommitted !== undefined) useCommitted(core, core.heardCommitted);
  applyCommitted(core);
  takeWhenDue(core);
  if (core.outbox.writes) core.log.writing(core.outbox.nextWrite);
  core.log.release(core.appliedIndex, core.options.logMemoryBytes);
  core.log.release(lastUnneededIndex(core), core.options.baseLogMemoryBytes);
}

/** Returns the last index that has been applied, and that this server need not send to anyone. */
function lastUnneededIndex({ appliedIndex, log, state }: Core): Index {
  if (state.kind !== 'leader') return appliedIndex;
  let index = appliedIndex;
  for (const { id, role } of log.configuration.configuration.servers) {
    const match = state.progress.get(id)?.match ?? index;
    if (role !== 'spare' && match < index) index = match;
  }
  return index;
}

function lead(core: Core, leader: Leader): void {
  if (core.options.isWitness) handOverAsWitness(core, leader);
  const due = scheduleHeartbeats(core, leader);
  if (due && !checkQuorum(core, leader)) return;
  expireSnapshots(core, leader);
  advanceCommit(core, leader);
  applyCommitted(core);
  advanceChange(core, leader);
  advanceParting(core, leader);
  advanceTransfer(core, leader, due);
  renewLeaderLease(core, leader);
  const round = advanceReads(core, leader);
  const deposed = isDeposed(core);
  if (!deposed) proveByEntry(core, leader);
  replicate(core, leader, due || round || deposed);
  if (deposed) depose(core, leader);
}

function transitionOf(core: Core): Transition {
  const { state } = core;
  const transition: Transition = {
    state: state.kind,
    term: currentTerm(core),
    leader: leaderOf(core),
    ready: state.kind === 'leader' && core.appliedIndex >= state.barrierIndex,
    transferring: state.kind === 'leader' && state.transfer !== undefined,
    configuration: core.log.configuration.configuration,
    silentLeader: core.silentLeader,
  };
  const { admission, contradiction, options } = core;
  const isFull = core.lacksSpace || (state.kind === 'leader' && state.heardOfFullDisk);
  // Fast path for the usual case, in which none of the optional fields apply. This code runs on
  // every event, and copying the object to add them is costly.
  if (!isFull && !options.isWitness && !contradiction && !admission) return transition;
  return {
    ...transition,
    ...(isFull && spaceIn(core)),
    ...(options.isWitness && { isWitness: true }),
    ...(admission && { awaitsAdmission: true }),
    ...(admission?.isOutdated && { isOutdated: true }),
    ...(contradiction && { contradiction }),
  };
}

/**
 * Returns the leader as reported to clients. The address comes from the configuration, because
 * clients compare it with their member list. It may differ from the address that the leader
 * announced when it connected.
 */
function leaderOf(core: Core): Sender | undefined {
  const { state } = core;
  if (state.kind === 'leader') return state.self;
  const sender = state.kind === 'follower' && !state.suspected ? state.leader : undefined;
  const member = sender && findServer(core, sender.id);
  if (sender === undefined || member === undefined || member.address === sender.address)
    return sender;
  return { ...sender, address: member.address };
}
