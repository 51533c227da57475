import type { Effects, Event, Outbound, Persist, Settlement, Transition } from './events.ts';
import type { PeerMessage } from './messages.ts';
import type { Configuration, Entry, SnapshotMeta, Vote } from './types.ts';

/** Begins the trace line for entries that are read back from disk. */
export const readEntries = 'read entries';

/** Formats an index and term as `3/1`. The pair identifies the same entry on every server. */
export function describeEntryId({ index, term }: Pick<Entry, 'index' | 'term'>): string {
  return `${index}/${term}`;
}

/** Formats an entry's index, term, type and size: `3/1 command 16B`. */
export function describeEntry(entry: Entry): string {
  return `${describeEntryId(entry)} ${entry.type} ${entry.data.length}B`;
}

/**
 * Formats entries as `[3/1 command 16B, 4/1 …]`. If there are more than three, only the first and
 * last are shown.
 */
function describeEntries(entries: readonly Entry[]): string {
  const [first] = entries;
  const last = entries.at(-1);
  if (first === undefined || last === undefined) return '[]';
  if (entries.length <= 3) return `[${entries.map(describeEntry).join(', ')}]`;
  return `[${describeEntry(first)} .. ${describeEntry(last)}]`;
}

/**
 * Formats a configuration as a list of server ids, each followed by its role: `1 voter, 2 standby`.
 */
export function describeConfiguration(configuration: Configuration): string {
  return configuration.servers.map(({ id, role }) => `${id} ${role}`).join(', ') || 'nobody';
}

/** Formats a snapshot's last included entry and its configuration: `10/2 (1 voter)`. */
export function describeSnapshot(meta: SnapshotMeta): string {
  return `${meta.index}/${meta.term} (${describeConfiguration(meta.configuration)})`;
}

/** Formats a peer message as a single line. */
export function describeMessage(message: PeerMessage): string {
  const head = `${message.kind} term=${message.term}`;
  switch (message.kind) {
    case 'requestVote': {
      const flags = `${message.preVote ? ' pre-vote' : ''}${message.disruptLeader ? ' disrupt' : ''}`;
      return `${head} last=${message.lastIndex}/${message.lastTerm}${flags}`;
    }
    case 'requestVoteResult':
      return `${head} ${message.granted ? 'granted' : 'refused'}${message.preVote ? ' pre-vote' : ''}`;
    case 'appendEntries': {
      const { prevIndex, prevTerm, leaderCommit, round, entries } = message;
      const what = entries.length === 0 ? '' : ` ${describeEntries(entries)}`;
      return `${head} prev=${prevIndex}/${prevTerm} commit=${leaderCommit} round=${round}${what}`;
    }
    case 'appendEntriesResult': {
      const { rejected, lastIndex, round, lacksSpace } = message;
      const outcome = rejected === 0 ? 'accepted' : `rejected=${rejected}`;
      return `${head} ${outcome} last=${lastIndex} round=${round}${lacksSpace ? ' no space' : ''}`;
    }
    case 'installSnapshot':
      return `${head} ${describeSnapshot(message.snapshot.meta)}`;
    case 'timeoutNow':
      return `${head} last=${message.lastIndex}/${message.lastTerm}`;
  }
}

/** Formats an outgoing message, preceded by the recipient's id: `2 <- appendEntries …`. */
function describeOutbound({ to, message }: Outbound): string {
  return `${to.id} <- ${describeMessage(message)}`;
}

/** Formats an event as a single line. */
export function describeEvent(event: Event): string {
  switch (event.type) {
    case 'tick':
      return 'tick';
    case 'receive':
      return `receive from ${event.from.id}: ${describeMessage(event.message)}`;
    case 'propose':
      return `propose ${event.proposals.map(({ ticket }) => ticket).join(',')} in term ${event.term}`;
    case 'read':
      return `read ${event.ticket}`;
    case 'committed':
      return `${describeEntryId(event.entry)} is committed, for read ${event.ticket}`;
    case 'change': {
      const { change, ticket } = event;
      const role = change.kind === 'assign' ? ` ${change.role}` : '';
      const force = 'force' in change && change.force ? ' by force' : '';
      return `change ${ticket}: ${change.kind} ${change.id}${role}${force}`;
    }
    case 'transfer':
      return `transfer ${event.ticket} to ${event.to ?? 'anyone'}`;
    case 'persisted':
      return `persisted ${event.write}`;
    case 'space':
      return event.lacking ? 'no space' : 'space again';
    case 'outdated':
      return 'the data directory is outdated';
    case 'ledElsewhere':
      return `${event.from.id} has committed ${event.entry.index}/${event.entry.term}`;
    case 'filesDamaged':
      return 'damaged files';
    case 'snapshotWanted':
      return 'a snapshot is wanted';
    case 'logRemoved':
      return `log removed up to ${event.index}`;
    case 'idle':
      return 'idle';
    case 'snapshotTaken':
      return event.meta === undefined
        ? 'snapshot not taken'
        : `snapshot taken ${describeSnapshot(event.meta)}`;
    case 'snapshotShipped':
      return `snapshot ${event.whole ? 'shipped' : 'not shipped'} to ${event.to}`;
    case 'snapshotArriving':
      return `snapshot arriving from ${event.from.id} term=${event.term}`;
    case 'messageArriving':
      return `message arriving from ${event.peer}`;
    case 'snapshotKeepalive':
      return `snapshot keepalive from ${event.peer} term=${event.term}`;
    case 'entriesRead':
      return `read ${describeEntries(event.entries)} for ${event.to}`;
    case 'disconnected':
      return `disconnected ${event.peer}`;
    case 'unreachable':
      return `unreachable ${event.peer}`;
  }
}

/** Formats the effects of a step, one per line, in the order in which the driver executes them. */
export function describeEffects(effects: Effects): string[] {
  const lines: string[] = [];
  if (effects.persist !== undefined) lines.push(...describePersist(effects.persist));
  for (const outbound of effects.send) lines.push(`send ${describeOutbound(outbound)}`);
  if (effects.restore !== undefined) {
    lines.push(`restore ${describeSnapshot(effects.restore.meta)}`);
  }
  if (effects.discard !== undefined) {
    lines.push(`discard ${describeSnapshot(effects.discard.meta)}`);
  }
  for (const { entry, ticket } of effects.apply) {
    lines.push(`apply ${describeEntry(entry)}${ticket === undefined ? '' : ` ticket=${ticket}`}`);
  }
  for (const settlement of effects.settle) lines.push(describeSettlement(settlement));
  if (effects.takeSnapshot !== undefined) {
    lines.push(`take snapshot ${describeSnapshot(effects.takeSnapshot)}`);
  }
  if (effects.shipSnapshot !== undefined) {
    const { meta, to } = effects.shipSnapshot;
    lines.push(`ship snapshot ${describeSnapshot(meta)} to ${to.id}`);
  }
  for (const { from, to } of effects.readEntries) {
    lines.push(`${readEntries} from ${from} on, for ${to}`);
  }
  if (effects.transition !== undefined) lines.push(describeTransition(effects.transition));
  if (effects.ignored !== undefined) {
    lines.push(`ignored from ${effects.ignored.from.id}: ${effects.ignored.why}`);
  }
  return lines;
}

/**
 * Formats Raft's decisions in one step for the trace, one per line. Messages and durable writes are
 * omitted, because traced-ports.ts traces them.
 */
export function describeDecisions(event: Event, effects: Effects): string[] {
  const { persist, apply } = effects;
  const lines: string[] = [];
  if (event.type === 'propose') {
    // Accepted proposals come first among the entries appended in this step, one entry for each. If
    // the proposals were rejected, nothing was appended.
    const entries = persist?.append.slice(0, event.proposals.length) ?? [];
    const tickets = event.proposals.map(({ ticket }) => String(ticket));
    if (entries.length > 0) {
      lines.push(`${named('proposal', 'proposals', tickets)} became ${describeEntryIds(entries)}`);
    }
  } else if (!hiddenEvents.includes(event.type)) lines.push(describeEvent(event));
  if (persist?.vote !== undefined) lines.push(describeVote(persist.vote));
  if (apply.length > 0) lines.push(`commits ${describeEntryIds(apply.map(({ entry }) => entry))}`);
  return [...lines, ...describeEffects({ ...effects, persist: undefined, send: [], apply: [] })];
}

/**
 * Events omitted from the decision trace, either because they are too frequent or because
 * traced-ports.ts already traces them.
 */
const hiddenEvents: readonly Event['type'][] = [
  'tick',
  'receive',
  'persisted',
  'messageArriving',
  'snapshotArriving',
  'snapshotKeepalive',
];

function describeEntryIds(entries: readonly Entry[]): string {
  return named('entry', 'entries', entries.map(describeEntryId));
}

/** Formats a single item as `entry 3/1`, and several as `entries 3/1 .. 9/1`. */
function named(one: string, several: string, names: readonly string[]): string {
  return names.length === 1 ? `${one} ${names[0]}` : `${several} ${names[0]} .. ${names.at(-1)}`;
}

function describeVote({ term, votedFor }: Vote): string {
  return `term=${term} vote=${votedFor ?? 'none'}`;
}

function describePersist(persist: Persist): string[] {
  return [
    `persist ${persist.write}: ${describeWrite(persist) ?? 'nothing'}`,
    ...persist.then.map((outbound) => `  then send ${describeOutbound(outbound)}`),
  ];
}

/**
 * Formats the changes in a durable write: `append [3/1 command 16B]`. Returns undefined for an
 * empty write, which only holds back responses until the previous write is durable.
 */
export function describeWrite(write: Persist): string | undefined {
  const { vote, snapshot, truncateFrom, append } = write;
  const words: string[] = [];
  if (vote !== undefined) words.push(describeVote(vote));
  if (snapshot !== undefined) words.push(`snapshot=${describeSnapshot(snapshot.meta)}`);
  if (truncateFrom !== undefined) words.push(`truncate from ${truncateFrom}`);
  if (append.length > 0) words.push(`append ${describeEntries(append)}`);
  return words.length === 0 ? undefined : words.join(', ');
}

function describeSettlement(settlement: Settlement): string {
  const { outcome, ticket } = settlement;
  if (outcome === 'done') return `settle ${ticket}: done at ${settlement.index}`;
  const detail = settlement.detail === undefined ? '' : `: ${settlement.detail}`;
  return `settle ${ticket}: refused, ${settlement.why}${detail}`;
}

/** Formats a server's state in the cluster as a single line. */
export function describeTransition(transition: Transition): string {
  const { state, term, leader, ready, transferring, configuration } = transition;
  const { lacksSpace, refusesWrites, shouldHandOver } = transition;
  const space = `${lacksSpace ? ' no-space' : ''}${refusesWrites ? ' refuses-writes' : ''}${shouldHandOver ? ' should-hand-over' : ''}`;
  const flags = `${ready ? ' ready' : ''}${transferring ? ' transferring' : ''}${space}`;
  const who = leader === undefined ? 'none' : leader.id;
  const now = `now ${state} term=${term} leader=${who}${flags} members: ${describeConfiguration(configuration)}`;
  const { contradiction } = transition;
  return contradiction === undefined
    ? now
    : `${now}; withdraws from ${contradiction.leader}: ${contradiction.why}`;
}
