import type { RowFormat } from '../../protocol/row-writer.ts';
import type { Requester } from '../execution/context.ts';
import type { Freshness } from '../ports/freshness.ts';
import type { RequestTrace } from './request-trace.ts';

/** How a session opens a database. */
export interface OpenOptions {
  readonly name: string;
  /** How rows are written. */
  readonly format: RowFormat;
  /** See `Connection.readOnlyFor`. */
  readonly readOnlyFor: string | undefined;
  /** Whose long statements count together: see LongStatement. */
  readonly client: string;
  /** Tells whether the client has given up the statement that runs now. */
  readonly cancelled: () => boolean;
  /** This server follows, and the session only reads. */
  readonly follows: boolean;
  /** How new the data must be that the client reads on a server that follows. */
  readonly accepted: () => Freshness;
  readonly requester: Requester;
  readonly trace: RequestTrace | undefined;
}
