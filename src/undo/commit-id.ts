import type { Index } from '../base/ids.ts';

/** Identifies a commit. Timelines that have diverged use the same indexes for different commits. */
export interface CommitId {
  readonly timeline: number;
  readonly index: Index;
}

/** Consecutive commits of one timeline. */
export interface CommitRange {
  readonly timeline: number;
  readonly first: Index;
  readonly last: Index;
}

/** Formats an id as `1234` in the first timeline, and as `2-1234` in a later one. */
export function textOfId({ index, timeline }: CommitId): string {
  return timeline === 1 ? String(index) : `${timeline}-${index}`;
}

/** Formats a range as `ID` or `ID..ID`. */
export function textOfRange({ first, last, timeline }: CommitRange): string {
  return [...new Set([first, last])].map((index) => textOfId({ timeline, index })).join('..');
}

/** The inverse of `textOfRange`. Returns undefined if the text is not a valid range. */
export function parseRange(text: string): CommitRange | undefined {
  const ids = text.split('..').map(parseId);
  const [first, last] = [ids[0], ids.at(-1)];
  if (first === undefined || last === undefined || ids.length > 2) return undefined;
  if (first.timeline !== last.timeline || first.index > last.index) return undefined;
  return { timeline: first.timeline, first: first.index, last: last.index };
}

function parseId(text: string): CommitId | undefined {
  const [, timeline = '1', index] = /^(?:([1-9]\d{0,5})-)?([1-9]\d{0,14})$/.exec(text) ?? [];
  if (index === undefined) return undefined;
  return { timeline: Number(timeline), index: Number(index) as Index };
}
