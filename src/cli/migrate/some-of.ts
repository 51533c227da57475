import { compareNames } from './migration-names.ts';

const maxNamed = 5;

/** Names the first few of these databases, and counts the rest. */
export function someOf(names: readonly string[]): string {
  const named = names.toSorted(compareNames).slice(0, maxNamed).join(', ');
  return names.length > maxNamed ? `${named} and ${names.length - maxNamed} more` : named;
}

/** Groups findings by their text, in the order in which each first occurs. */
export function groupedBy<T>(items: readonly T[], textOf: (item: T) => string): [string, T[]][] {
  const groups = new Map<string, T[]>();
  for (const item of items) {
    const text = textOf(item);
    const group = groups.get(text) ?? [];
    group.push(item);
    groups.set(text, group);
  }
  return [...groups];
}
