import type { RaftNodeStatus } from '../../cluster/consensus/raft-node.ts';
import type { RequestTimes } from '../../gateway/ports/request-times.ts';
import type { ProcessSample } from '../../runtime/process/process-sample.ts';
import type { Audit } from '../observe/audit.ts';
import type { Health } from '../observe/health.ts';
import type { DatabaseStatus, SubscriptionCounts } from '../observe/operations.ts';
import type { CertificateEnds } from '../observe/own-conditions.ts';
import type { Status } from '../observe/status.ts';

/** Everything that the metrics are computed from, at one moment. */
export interface Sample {
  readonly status: Status;
  readonly health: Health;
  /** The names of the conditions that hold. */
  readonly conditions: ReadonlySet<string>;
  readonly certificateEnds: CertificateEnds;
  readonly node: RaftNodeStatus;
  readonly requests: RequestTimes;
  /** How often each event of the audit trail has happened. */
  readonly auditEvents: Audit['counts'];
  /** Requests that are not answered yet. */
  readonly requestsUnderWay: number;
  readonly subscriptions: SubscriptionCounts;
  readonly databases: readonly DatabaseStatus[];
  /** Memory for messages and prepared statements of all clients. */
  readonly clientBytes: number;
  /** Memory for the pages of all databases, with the versions that somebody still reads. */
  readonly pageBytes: number;
  readonly sqlThreads: number;
  /** Undefined when the system does not tell. */
  readonly freeDiskBytes: number | undefined;
  readonly process: ProcessSample;
}
