import type { RowFormat } from '../../protocol/row-writer.ts';
import type { Requester } from '../execution/context.ts';
import type { Freshness } from '../ports/freshness.ts';
import type { RequestTrace } from './request-trace.ts';

export interface OpenOptions {
  readonly name: string;
  /** The encoding of result rows. */
  readonly format: RowFormat;
  /**
   * The client's name if it may only read this database, or undefined if it may write. See
   * `Connection.readOnlyFor`.
   */
  readonly readOnlyFor: string | undefined;
  /**
   * Identifies the client, so that the SQL threads can be shared fairly among clients. See
   * `LongStatement`.
   */
  readonly client: string;
  /** Returns true if the client has cancelled the running statement. */
  readonly cancelled: () => boolean;
  /** True for a read-only session on a follower. */
  readonly follows: boolean;
  /** Returns the client's freshness requirement for follower reads. */
  readonly accepted: () => Freshness;
  readonly requester: Requester;
  readonly trace: RequestTrace | undefined;
}
