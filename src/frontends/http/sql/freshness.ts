import type { Index } from '../../../base/ids.ts';
import { parseTime } from '../../../base/quantities.ts';
import { type Freshness, newest } from '../../../gateway/ports/freshness.ts';
import type { ClientSession } from '../../forwarding/client-session.ts';
import type { Exchange } from '../exchange.ts';
import { malformed } from '../http-error.ts';

/**
 * The response header that carries the newest Raft log index that the session has seen. A client
 * can send that index with a later request to ensure that it does not read older data.
 */
export const seenHeader = 'dqlited-seen';

/**
 * Returns the freshness that a request requires, from `?max-staleness=1s` and `?seen=N`, or from
 * equivalent headers for clients that cannot change their URL.
 * @throws HttpError
 */
export function freshnessOf({ query, request }: Pick<Exchange, 'query' | 'request'>): Freshness {
  const given = (name: string, headerName: string): string | undefined => {
    const header = request.headers[headerName];
    return query.get(name) ?? (typeof header === 'string' ? header : undefined);
  };
  const staleness = given('max-staleness', 'dqlited-max-staleness');
  const seen = given('seen', seenHeader);
  if (staleness === undefined && seen === undefined) return newest;
  return {
    maxStalenessMs: staleness === undefined ? Number.MAX_SAFE_INTEGER : durationMs(staleness),
    atLeast: (seen === undefined ? 0 : entryIndex(seen)) as Index,
  };
}

/** Adds `seenHeader` to the response, unless streaming has already sent the headers. */
export function addSeenHeader({ response }: Exchange, { seen }: ClientSession): void {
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
  throw malformed(`"seen" is the number in the header ${seenHeader} of an earlier response`);
}
