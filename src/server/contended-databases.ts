import type { Shared } from '../gateway/sessions/shared.ts';
import type { WriterTimes } from '../gateway/writes/lock-waits.ts';
import { textOfName } from '../protocol/kinds.ts';
import type { ContendedDatabase } from '../protocol/report.ts';
import type { SettingsOfDatabase } from '../replica/database-settings.ts';

/** Less waiting than this, summed over all writers, is a collision rather than a limit. */
const minBlockedMs = 10_000;
/** Each setting has a cost, so it is suggested only if it ends this share of the waiting. */
const minShareOfSetting = 0.05;
const maxListed = 10;

/** Returns the databases that are limited by their write locks, worst first. */
export function contendedDatabases(shared: Shared): ContendedDatabase[] {
  const { machine } = shared;
  if (machine.leadingTerm === undefined) return [];
  const found: (Contention & { readonly name: string })[] = [];
  for (const [name, times] of shared.writerTimes()) {
    const contention = contentionOf(times, machine.settings.of(name));
    if (contention !== undefined) found.push({ name, ...contention });
  }
  return found
    .sort((a, b) => b.blockedMs - a.blockedMs)
    .slice(0, maxListed)
    .map(({ name, settings, share }) => ({ database: textOfName(name), share, settings }));
}

interface Contention extends Omit<ContendedDatabase, 'database'> {
  readonly blockedMs: number;
}

/**
 * Waits that the current settings would have prevented do not count, so the advice ends as soon as
 * it has been followed.
 */
function contentionOf(
  { blockedMs: by, totalMs }: WriterTimes,
  { ids, transactions }: SettingsOfDatabase,
): Contention | undefined {
  const isLocking = transactions === 'locking';
  const isOrdered = ids === 'ordered';
  const gainsMs = {
    transactions: isLocking ? by.transactions + by.both : 0,
    ids: isOrdered ? by.ids + by.both : 0,
  };
  const blockedMs =
    by.none + gainsMs.transactions + gainsMs.ids - (isLocking && isOrdered ? by.both : 0);
  if (blockedMs < minBlockedMs || blockedMs <= totalMs / 2) return undefined;
  const settings = Object.entries(gainsMs)
    .filter(([, ms]) => ms >= minShareOfSetting * blockedMs)
    .map(([name]) => name);
  return { blockedMs, share: blockedMs / totalMs, settings };
}
