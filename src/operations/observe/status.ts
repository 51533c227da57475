import type { RunningStatement } from '../../gateway/ports/session-status.ts';
import type { LongTurn } from '../../runtime/process/turn-watch.ts';
import type { TlsStatus } from '../../security/tls/tls-status.ts';

/** The state of a server, as `dqlited status` shows it. */
export type Status = {
  readonly version: string;
  readonly processId: number;
  readonly uptimeMs: number;
  readonly id: bigint;
  readonly address: string;
  readonly listen: string;
  /** Who can use the port: see src/cluster/members/port-protection.ts. */
  readonly protection: string;
  /** The certificate. Undefined: this server has none. */
  readonly tls: TlsStatus | undefined;
  readonly dataDir: string;
  /** The build of SQLite. */
  readonly engine: string;
  /** The way in which the log is written: see --disk-backend. */
  readonly disk: string;
  /** Why the log is not written in a faster way. Empty when there is no faster way. */
  readonly diskReason: string;
  /** The disk is full. This server takes no writes until there is space. */
  readonly lacksSpace: boolean;
  readonly state: string;
  readonly role: string | undefined;
  /** See --witness. Undefined: an older version. */
  readonly isWitness?: boolean;
  readonly term: number;
  readonly leader: { readonly id: bigint; readonly address: string } | undefined;
  readonly ready: boolean;
  /** Why this server knows no leader, in one sentence. Undefined when it knows a leader. */
  readonly noLeaderBecause: string | undefined;
  /** Why this server has stopped applying the log to its databases. Undefined when it has not. */
  readonly stoppedBecause: string | undefined;
  /** The folders with data that differed from that of the cluster. Undefined: an older version. */
  readonly setAside?: readonly AsideStatus[];
  readonly lastIndex: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly snapshotIndex: number;
  /** Undefined: --backup-to is not set. */
  readonly archive: ArchiveStatus | undefined;
  /** What the reading of all files has found: see --scrub-interval. */
  readonly scrub: ScrubStatus;
  readonly connections: number;
  readonly databases: readonly string[];
  /** The longest turn of each thread in the last minute: for so long its clients, or the other servers, have waited. */
  readonly longestTurns: { readonly main: LongTurn; readonly raft: LongTurn };
  /** The requests for SQL that are not answered yet: the oldest ones, at most 100. */
  readonly statements: readonly RunningStatement[];
  readonly servers: readonly ServerStatus[];
  /** How many more voters may fail before writes stop. Undefined unless this server leads. */
  readonly toleratedFailures: number | undefined;
};

/** A folder with files that this server has set aside. It is a data directory. */
export type AsideStatus = {
  readonly path: string;
  /** The id that this server had. */
  readonly server: string;
  /** When, as ISO 8601 writes it. */
  readonly at: string;
  readonly why: string;
};

/** The archive of the cluster, as this server knows it. */
export type ArchiveStatus = {
  /** Where it is: the value of --backup-to. */
  readonly to: string;
  /** The address of the server that writes it. Undefined: none does. */
  readonly writer: string | undefined;
  /** Everything that was acknowledged earlier than this many milliseconds ago is in the archive. Undefined: not known yet. */
  readonly ageMs: number | undefined;
  /** The number of the timeline that has it. Undefined: not known yet. */
  readonly timeline: number | undefined;
  /** It is much older than it should be. */
  readonly lags: boolean;
  /** Why this server cannot use the archive. Undefined when it can. */
  readonly problem: string | undefined;
};

/** The state of the files of this server. */
export type ScrubStatus = {
  /** Milliseconds since all files were read last. Undefined: not yet. */
  readonly ageMs: number | undefined;
  /** Damaged places that were found since the start of the server. */
  readonly damaged: number;
  /** Pages that came from other servers while requests waited for them. */
  readonly rescued: number;
};

/** A member of the cluster, as this server knows it. */
export type ServerStatus = {
  readonly id: bigint;
  readonly address: string;
  readonly role: string;
  /** Whether this server is connected with the member. Undefined for this server itself. */
  readonly connected: boolean | undefined;
  /** The newest log entry that the member has on disk. Undefined unless this server leads. */
  readonly matchIndex: number | undefined;
  /** Milliseconds since the last answer of the member. Undefined unless this server leads. */
  readonly answeredMs: number | undefined;
  /** Milliseconds since the member's log was complete or received an entry. Undefined unless this server leads. */
  readonly followedMs: number | undefined;
  /** Why the member's log does not follow the leader's log. Undefined when it follows, or when this server does not know. */
  readonly problem: string | undefined;
};
