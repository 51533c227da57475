import { compareNames } from './migration-names.ts';

const maxNamed = 5;

/** Names the first few of these databases, and counts the rest. */
export function someOf(names: readonly string[]): string {
  const named = names.toSorted(compareNames).slice(0, maxNamed).join(', ');
  return names.length > maxNamed ? `${named} and ${names.length - maxNamed} more` : named;
}
