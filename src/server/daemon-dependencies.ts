import type { ServerLog } from '../observe/server-log.ts';
import type { Transition } from '../raft/events.ts';
import type { Config } from '../settings/config.ts';

/** A server's configuration, and its callbacks into the process that hosts it. */
export interface DaemonDependencies {
  readonly config: Config;
  readonly logger: ServerLog;
  readonly version: string;
  /**
   * Called when the disk, the databases or the Raft thread have failed. It must terminate the
   * process or the server's thread.
   */
  readonly fatal: (error: unknown) => void;
  /**
   * Called when a server without data starts waiting for the other servers in --cluster, and
   * whenever the reason for waiting changes.
   */
  readonly onWaiting?: ((because: string) => void) | undefined;
  /** Called when the leader, the membership or this server's role changes. */
  readonly onTransition?: (transition: Transition) => void;
  /**
   * Called when this server stops serving because its history has diverged from the leader's. It
   * fetches a fresh copy of the data on its next start.
   */
  readonly onContradiction?: () => void;
  /** Whether to verify all files first, because the previous run has found damage. */
  readonly verifiesAll?: boolean;
  /** Whether this start follows one that failed on damaged files, so that it has to make do. */
  readonly wasDamaged?: boolean;
  /** Whether the server is embedded in an application, in which case it never exits the process. */
  readonly isEmbedded?: boolean;
}
