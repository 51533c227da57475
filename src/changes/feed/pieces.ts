import type { RequestOf } from '../../protocol/requests.ts';
import type { ResponseOf } from '../../protocol/responses.ts';
import { ClientError } from '../../wire/client-error.ts';
import type { Connection } from '../../wire/connection.ts';
import type { FeedLog } from './feed-log.ts';
import { decodeRecords } from './record.ts';

/** The response to a server that is copying a missing range of a change feed. */
export type Piece = ResponseOf<'changes'>;

/**
 * The result of a backfill request:
 * - `found`: the response holds records from the segment that covers the requested index.
 * - `expired`: the feed starts after that index.
 * - `lacking`: this server has the same gap, or has no such feed.
 * - `behind`: this server is lagging, and the requester should retry later.
 */
export type Outcome = 'found' | 'expired' | 'lacking' | 'behind';

/** The subset of `Feed` that is needed to serve backfill requests. */
interface PieceSource {
  readonly log: FeedLog;
  readonly state: string;
  readonly hasEnded: boolean;
  advance(): void;
}

/**
 * Checks whether a server keeps feeds, with a backfill request that names no database. The request's
 * `format` field must be 0, because C dqlite interprets this request type as DESCRIBE, which allows
 * no other value.
 * @throws ClientError
 */
export async function keepsFeeds(connection: Connection, signal: AbortSignal): Promise<boolean> {
  const nowhere = { filename: '', history: '', index: 0, segment: 0, offset: 0 };
  try {
    await connection.ask({ kind: 'changes', format: 0n, ...nowhere }, 'changes', signal);
    return true;
  } catch (error) {
    if (error instanceof ClientError && ['protocol', 'refused'].includes(error.code)) return false;
    throw error;
  }
}

/**
 * Builds a backfill response that carries no records.
 * @param outcome `upgraded` is the response to `keepsFeeds`
 */
export function noPiece(outcome: Exclude<Outcome, 'found'> | 'upgraded'): Piece {
  return { kind: 'changes', outcome, segment: 0, from: 0, mark: 0, records: Buffer.alloc(0) };
}

/**
 * Serves a backfill request with the records from `offset` onward in the segment that covers entry
 * `index`. A response without records marks the end of the segment.
 */
export async function pieceOf(feed: PieceSource, question: RequestOf<'changes'>): Promise<Piece> {
  const { index } = question;
  const { log } = feed;
  feed.advance();
  if (feed.state === 'resuming' || (log.end < index && !feed.hasEnded)) return noPiece('behind');
  if (index <= log.floor) return noPiece('expired');
  const segment = log.segments.find(({ from, to }) => from < index && index <= to);
  if (segment === undefined) return noPiece('lacking');
  const { file, from, mark } = segment;
  const piece = { kind: 'changes', outcome: 'found', segment: file, from, mark } as const;
  // Use the requester's offset only if it refers to this segment, and otherwise start from the
  // beginning. An offset from another segment might point into the middle of a record, which would
  // look like corruption.
  const offset = question.segment === file ? question.offset : 0;
  const records = await segment.read(offset, checked).catch(() => undefined);
  return records === undefined ? noPiece('behind') : { ...piece, records };
}

function checked(records: Buffer): Buffer {
  decodeRecords(records);
  return records;
}
