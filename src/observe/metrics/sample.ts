import type { RaftNodeStatus } from '../../cluster/consensus/raft-node.ts';
import type { RequestTimes } from '../../gateway/ports/request-times.ts';
import type { ProcessSample } from '../../runtime/process/process-meter.ts';
import type { Audit } from '../audit.ts';
import type { Health } from '../health.ts';
import type { DatabaseStatus, SubscriptionCounts } from '../operations.ts';
import type { CertificateEnds } from '../own-conditions.ts';
import type { Status } from '../status.ts';

/** A snapshot of the state from which the metrics are computed. */
export interface Sample {
  readonly status: Status;
  readonly health: Health;
  /** The names of the problems (conditions) that currently need an operator's attention. */
  readonly conditions: ReadonlySet<string>;
  readonly certificateEnds: CertificateEnds;
  readonly node: RaftNodeStatus;
  readonly requests: RequestTimes;
  /** The number of occurrences of each audit event. */
  readonly auditEvents: Audit['counts'];
  /** The number of requests in flight. */
  readonly requestsUnderWay: number;
  readonly subscriptions: SubscriptionCounts;
  readonly databaseCount: number;
  /** The databases that get labeled metrics. See `namedAmong`. */
  readonly namedDatabases: readonly DatabaseStatus[];
  /** The memory used by the messages and prepared statements of all clients. */
  readonly clientBytes: number;
  /**
   * The memory used by the pages of all databases, including old versions that are still being
   * read.
   */
  readonly pageBytes: number;
  readonly sqlThreads: number;
  /** Undefined if the system doesn't report it. */
  readonly freeDiskBytes: number | undefined;
  readonly process: ProcessSample;
}
