import type { RequestOf } from '../protocol/requests.ts';
import type { ResponseOf } from '../protocol/responses.ts';
import type { Feed } from './feed.ts';
import { decodeRecords } from './record.ts';

/** The answer to a server that lacks a range of a feed. */
export type Piece = ResponseOf<'changes'>;

/**
 * `found`: the piece has records of the segment with the index. `expired`: the feed begins later. `lacking`: this server has a gap there,
 * or no such feed. `behind`: ask again later.
 */
export type Outcome = 'found' | 'expired' | 'lacking' | 'behind';

export function noPiece(outcome: Exclude<Outcome, 'found'>): Piece {
  return { kind: 'changes', outcome, segment: 0, from: 0, mark: 0, records: Buffer.alloc(0) };
}

/** Records from `offset` on, of the segment that covers the entry `index`. A piece without records is the end of that segment. */
export async function pieceOf(feed: Feed, question: RequestOf<'changes'>): Promise<Piece> {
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
