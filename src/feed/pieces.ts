import type { Connection } from '../../packages/client/src/connection.ts';
import { ClientError } from '../../packages/client/src/errors.ts';
import type { RequestOf } from '../protocol/requests.ts';
import type { ResponseOf } from '../protocol/responses.ts';
import type { FeedLog } from './feed-log.ts';
import { decodeRecords } from './record.ts';

/** The answer to a server that lacks a range of a feed. */
export type Piece = ResponseOf<'changes'>;

/**
 * `found`: the piece has records of the segment with the index. `expired`: the feed begins later. `lacking`: this server has a gap there,
 * or no such feed. `behind`: ask again later.
 */
export type Outcome = 'found' | 'expired' | 'lacking' | 'behind';

/** The field `format` of a request, for the newest format that the asking server reads. */
export const requestFormats = { 1: 0n, 2: 2n } as const;

/** The part of a `Feed` that pieces are read from. */
interface PieceSource {
  readonly log: FeedLog;
  readonly state: string;
  readonly hasEnded: boolean;
  advance(): void;
}

/**
 * The feed formats that a server supports. `none`: C servers and releases before 0.2.0. `older`: only format 1. `ready`: also format 2.
 * `upgraded`: it writes format 2.
 */
export type Support = 'none' | 'older' | 'ready' | 'upgraded';

/**
 * Asks with a request that names no database. Its `format` must be 0, because a C server takes the request for DESCRIBE, which has no other.
 * @throws ClientError
 */
export async function supportOf(connection: Connection, signal: AbortSignal): Promise<Support> {
  const nowhere = { filename: '', history: '', index: 0, segment: 0, offset: 0 };
  try {
    const request = { kind: 'changes', format: requestFormats[1], ...nowhere } as const;
    const { outcome } = await connection.ask(request, 'changes', signal);
    return outcome === 'ready' || outcome === 'upgraded' ? outcome : 'older';
  } catch (error) {
    if (error instanceof ClientError && ['protocol', 'refused'].includes(error.code)) return 'none';
    throw error;
  }
}

/** @param outcome `ready` and `upgraded` answer a request without a database */
export function noPiece(outcome: Exclude<Outcome, 'found'> | 'ready' | 'upgraded'): Piece {
  return { kind: 'changes', outcome, segment: 0, from: 0, mark: 0, records: Buffer.alloc(0) };
}

/** Records from `offset` on, of the segment that covers the entry `index`. A piece without records is the end of that segment. */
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
  // An offset of another segment may point into a record, which would look like damage.
  const offset = question.segment === file ? question.offset : 0;
  const records = await segment.read(offset, checked).catch(() => undefined);
  return records === undefined ? noPiece('behind') : { ...piece, records };
}

function checked(records: Buffer): Buffer {
  decodeRecords(records);
  return records;
}
