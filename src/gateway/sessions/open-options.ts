import type { RowFormat } from '../../protocol/row-writer.ts';
import type { Fork } from '../../replica/fork.ts';
import type { Connection } from '../../sql/engine.ts';
import type { Requester } from '../execution/context.ts';
import type { Freshness } from '../ports/freshness.ts';
import type { RequestTrace } from './request-trace.ts';

export interface OpenOptions {
  readonly name: string;
  /** If set, the session works on this private copy of the database. */
  readonly fork?: Fork | undefined;
  /** The encoding of result rows. */
  readonly format: RowFormat;
  /** Throws if the client has lost its right to write since its request was authorized. */
  readonly checkWriter: () => void;
  /** Returns true for a manager's command such as `migrate`. See `openFlag.administers`. */
  readonly isMaintenance: () => boolean;
  /** See `ConnectionSession.refusalToDrop`. */
  readonly refusalToDrop: Connection['session']['refusalToDrop'];
  /** See `ConnectionSession.lacksPages`. */
  readonly lacksPages: () => boolean;
  /** Called before a transaction that creates or drops the database is proposed. */
  readonly onNamePassing: (isDrop: boolean) => void;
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
