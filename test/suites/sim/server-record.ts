import type { Persist, Transition } from '../../../src/raft/events.ts';
import type { ServerId, SnapshotMeta, Vote } from '../../../src/raft/types.ts';
import { type Chain, sameChain } from './chain.ts';
import type { LogMirror, MirrorEntry } from './log-mirror.ts';
import { Violation } from './violation.ts';

/**
 * A write that was submitted to the disk, described by what the disk will hold once it is durable.
 */
export interface Issued {
  readonly write: number;
  readonly vote: Vote | undefined;
  readonly installed: MirrorEntry | undefined;
  readonly truncateFrom: number | undefined;
  readonly appended: readonly MirrorEntry[];
}

/** What the checkers know about one server. */
export interface ServerRecord {
  /** Raft's in-memory log. */
  log: LogMirror;
  /** The durable part of the log. */
  durable: LogMirror;
  durableVote: Vote | undefined;
  durableSnapshot: number;
  /** The writes that are not yet durable, oldest first. */
  issued: Issued[];
  appliedIndex: number;
  appliedChain: Chain;
  transition: Transition | undefined;
  /** The term in which this server told another server to take over as leader. */
  handedOverIn: number | undefined;
  /** Whether this server was a voter when it last became leader. */
  electedAsVoter: boolean;
  /**
   * The latest membership change in the server's log. `before` is the index of the previous change.
   */
  started: { readonly index: number; readonly term: number; readonly before: number } | undefined;
}

/**
 * Checks that a leader appends no commands after telling another server to take over, since they
 * would be lost.
 */
export function checkHandover(
  id: ServerId,
  { handedOverIn }: ServerRecord,
  { append }: Persist,
): void {
  const late = append.find(({ term, type }) => term === handedOverIn && type === 'command');
  if (late === undefined) return;
  throw new Violation(`${id} appends ${late.index} after it told another server to take over`);
}

/**
 * Checks that a leader appends no commands after its own removal or demotion, since they would be
 * lost when it steps down.
 */
export function checkDeposed(id: ServerId, record: ServerRecord, { append }: Persist): void {
  const { electedAsVoter, transition } = record;
  // Exempt a server that was not a voter when it was elected. Its demotion may not be committed
  // yet, so it cannot know whether it must step down.
  if (transition?.state !== 'leader' || !electedAsVoter) return;
  const { configuration, term } = transition;
  if (configuration.servers.some((server) => server.id === id && server.role === 'voter')) return;
  const late = append.find((entry) => entry.term === term && entry.type === 'command');
  if (late === undefined) return;
  throw new Violation(`${id} appends ${late.index} after its own removal or demotion`);
}

/**
 * Checks that everything durable has survived a restart. Writes that were in flight may or may not
 * have survived.
 */
export function checkKept(
  id: ServerId,
  before: ServerRecord,
  now: { vote: Vote; snapshot: SnapshotMeta | undefined; log: LogMirror },
): void {
  const votes = [before.durableVote, ...before.issued.flatMap(({ vote }) => vote ?? [])];
  const isKnown = votes.some(
    (vote) => vote?.term === now.vote.term && vote.votedFor === now.vote.votedFor,
  );
  if (!isKnown) throw new Violation(`${id} lost its vote`);
  const snapshotIndex = now.snapshot?.index ?? 0;
  if (snapshotIndex < before.durableSnapshot) {
    throw new Violation(`${id} lost its snapshot of ${before.durableSnapshot}`);
  }
  const installed = before.issued.some((issued) => issued.installed !== undefined);
  if (installed && snapshotIndex > before.durableSnapshot) return;
  const truncations = before.issued.map(
    ({ truncateFrom }) => truncateFrom ?? Number.POSITIVE_INFINITY,
  );
  const certain = Math.min(before.durable.lastIndex, ...truncations.map((from) => from - 1));
  const promised = before.durable.at(certain);
  const found = now.log.at(certain);
  if (promised === undefined || (found === undefined && now.log.baseIndex >= certain)) return;
  if (found === undefined || !sameChain(found.chain, promised.chain)) {
    throw new Violation(
      `${id} lost entries: ${certain} was durable, ${now.log.lastIndex} is the last`,
    );
  }
}
