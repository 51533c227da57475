import type { ServerLog } from '../operations/observe/server-log.ts';
import type { Config } from '../operations/settings/config.ts';
import type { Transition } from '../raft/events.ts';

/** The settings of a server, and its ways to the process that runs it. */
export interface DaemonDependencies {
  readonly config: Config;
  readonly logger: ServerLog;
  readonly version: string;
  /** Called when the disk, the databases or the Raft thread have failed. It must end the process, or the thread of the server. */
  readonly fatal: (error: unknown) => void;
  /** Called when a server without data waits for the other servers of --cluster, and when the reason changes. */
  readonly onWaiting?: ((because: string) => void) | undefined;
  /** Called when the leader, the members or the place of this server have changed. */
  readonly onTransition?: (transition: Transition) => void;
  /** Called when this server serves nothing any more, because a leader has another history. Its next start gets the data anew. */
  readonly onContradiction?: () => void;
  /** The server runs inside an application: it never ends the process. */
  readonly isEmbedded?: boolean;
}
