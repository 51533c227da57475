import type { Effects, Outbound } from '../../src/raft/events.ts';

/** Summarizes what a step does to the log and tells the peers about it. */
export function summaryOf(effects: Effects): string[] {
  const { apply, persist, restore, shipSnapshot, takeSnapshot } = effects;
  return [
    effects.ignored && 'ignore',
    effects.transition?.contradiction && 'withdraw',
    effects.discard && 'discard',
    restore && `install ${restore.meta.index}`,
    persist?.truncateFrom && `truncate ${persist.truncateFrom}`,
    persist?.append.length && `append ${persist.append.map(({ index }) => index)}`,
    apply.length && `apply ${apply.map(({ entry }) => entry.index)}`,
    takeSnapshot && `snapshot ${takeSnapshot.index}/${takeSnapshot.term}`,
    shipSnapshot && `ship ${shipSnapshot.meta.index} to ${shipSnapshot.to.id}`,
    ...effects.readEntries.map(({ from, to }) => `read ${from} for ${to}`),
    ...[...effects.send, ...(persist?.then ?? [])].flatMap(summaryOfMessage),
  ].filter(Boolean);
}

/** An AppendEntries reads `2 <- 4/2 [5,6]`: the recipient, the previous entry and the entries. */
function summaryOfMessage({ to, message }: Outbound): string[] {
  const { entries, kind, lastIndex, prevIndex, prevTerm, rejected } = message;
  if (kind === 'appendEntries')
    return [`${to.id} <- ${prevIndex}/${prevTerm} [${entries.map(({ index }) => String(index))}]`];
  if (kind !== 'appendEntriesResult') return [];
  return [rejected === 0 ? `accept ${lastIndex}` : `reject ${rejected} hint ${lastIndex}`];
}
