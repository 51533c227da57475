import type { Index } from '../../../base/ids.ts';
import { parseTime } from '../../../base/quantities.ts';
import { type Freshness, newest } from '../../../gateway/ports/freshness.ts';
import type { ClientSession } from '../../../sessions/client-session.ts';
import type { Exchange } from '../exchange.ts';
import { malformed } from '../http-error.ts';
import type { SafeResponse } from '../safe-response.ts';

/** An answer names the newest entry that it has seen. The client may send the header back with a later request. */
export const seenHeader = 'dqlited-seen';

/**
 * How new the data must be that a request reads: `?max-staleness=1s` and `?seen=N`, or headers with the same meaning, for clients
 * that cannot change their URL.
 * @throws HttpError
 */
export function acceptedBy({ query, request }: Pick<Exchange, 'query' | 'request'>): Freshness {
  const given = (name: string): string | undefined => {
    const header = request.headers[`dqlited-${name}`];
    return query.get(name) ?? (typeof header === 'string' ? header : undefined);
  };
  const staleness = given('max-staleness');
  const seen = given('seen');
  if (staleness === undefined && seen === undefined) return newest;
  return {
    maxStalenessMs: staleness === undefined ? Number.MAX_SAFE_INTEGER : durationMs(staleness),
    atLeast: (seen === undefined ? 0 : entryIndex(seen)) as Index,
  };
}

/** Tells the client what it has seen, unless some of the answer has left before its end. */
export function tellSeen(response: SafeResponse, { seen }: ClientSession): void {
  if (!response.headersSent && seen > 0) response.addHeader(seenHeader, String(seen));
}

function durationMs(text: string): number {
  const ms = parseTime(text);
  if (ms !== undefined) return Math.min(Math.floor(ms), Number.MAX_SAFE_INTEGER);
  throw malformed('"max-staleness" is a time such as 500ms, 1s or 2m');
}

function entryIndex(text: string): number {
  const index = Number(text);
  if (/^\d+$/.test(text) && Number.isSafeInteger(index)) return index;
  throw malformed(`"seen" is the number in the header ${seenHeader} of an earlier answer`);
}
