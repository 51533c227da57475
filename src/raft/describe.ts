import type { Effects, Event, Outbound, Persist, Settlement, Transition } from './events.ts';
import type { PeerMessage } from './messages.ts';
import type { Configuration, Entry, SnapshotMeta, Vote } from './types.ts';

/** `3/1`: index and term. Together they name the same entry on all servers. */
export function describePlace({ index, term }: Pick<Entry, 'index' | 'term'>): string {
  return `${index}/${term}`;
}

/** `3/1 command 16B`: index, term, type and size of an entry. */
export function describeEntry(entry: Entry): string {
  return `${describePlace(entry)} ${entry.type} ${entry.data.length}B`;
}

/** `[3/1 command 16B, 4/1 …]`. Of more than three entries only the first and the last are shown. */
function describeEntries(entries: readonly Entry[]): string {
  const [first] = entries;
  const last = entries.at(-1);
  if (first === undefined || last === undefined) return '[]';
  if (entries.length <= 3) return `[${entries.map(describeEntry).join(', ')}]`;
  return `[${describeEntry(first)} .. ${describeEntry(last)}]`;
}

/** `1 voter, 2 standby`. */
export function describeConfiguration(configuration: Configuration): string {
  return configuration.servers.map(({ id, role }) => `${id} ${role}`).join(', ') || 'nobody';
}

/** `10/2 (1 voter)`: the last entry that a snapshot covers, and its configuration. */
export function describeSnapshot(meta: SnapshotMeta): string {
  return `${meta.index}/${meta.term} (${describeConfiguration(meta.configuration)})`;
}

/** Describes a message between servers in one line. */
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

/** `2 <- appendEntries …`. */
function describeOutbound({ to, message }: Outbound): string {
  return `${to.id} <- ${describeMessage(message)}`;
}

/** Describes an event in one line. */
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
      return `${describePlace(event.entry)} is committed, for read ${event.ticket}`;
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
    case 'filesDamaged':
      return 'damaged files';
    case 'snapshotWanted':
      return 'a snapshot is wanted';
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

/** Describes the effects of a step: one line for each, in the order in which the driver carries them out. */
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
    lines.push(`read entries from ${from} on, for ${to}`);
  }
  if (effects.transition !== undefined) lines.push(describeTransition(effects.transition));
  if (effects.ignored !== undefined) {
    lines.push(`ignored from ${effects.ignored.from.id}: ${effects.ignored.why}`);
  }
  return lines;
}

/**
 * Describes the decisions of Raft in one step, for the trace: one line for each. Messages and durable writes are not
 * included, because traced-ports.ts writes them to the trace.
 */
export function describeDecisions(event: Event, effects: Effects): string[] {
  const { persist, apply } = effects;
  const lines: string[] = [];
  if (event.type === 'propose') {
    // The first new entries are the proposals. If the proposals were refused, there are no new entries.
    const entries = persist?.append.slice(0, event.proposals.length) ?? [];
    const tickets = event.proposals.map(({ ticket }) => String(ticket));
    if (entries.length > 0) {
      lines.push(`${named('proposal', 'proposals', tickets)} became ${describePlaces(entries)}`);
    }
  } else if (!hiddenEvents.includes(event.type)) lines.push(describeEvent(event));
  if (persist?.vote !== undefined) lines.push(describeVote(persist.vote));
  if (apply.length > 0) lines.push(`commits ${describePlaces(apply.map(({ entry }) => entry))}`);
  return [...lines, ...describeEffects({ ...effects, persist: undefined, send: [], apply: [] })];
}

/** Events that are not in the trace of decisions. They are too frequent, or traced-ports.ts writes a line for them. */
const hiddenEvents: readonly Event['type'][] = [
  'tick',
  'receive',
  'persisted',
  'messageArriving',
  'snapshotArriving',
  'snapshotKeepalive',
];

function describePlaces(entries: readonly Entry[]): string {
  return named('entry', 'entries', entries.map(describePlace));
}

/** `entry 3/1`, `entries 3/1 .. 9/1`. */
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
 * Describes the changes of a durable write: `append [3/1 command 16B]`. Undefined when the write changes nothing, and
 * only makes answers wait for the write before it.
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

/** Describes the state of a server in the cluster in one line. */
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
