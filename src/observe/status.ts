import type { RunningStatement } from '../gateway/ports/session-status.ts';
import type { LongTurn } from '../runtime/process/turn-monitor.ts';
import type { TlsStatus } from '../security/tls/tls-status.ts';

/** The state of a server, as shown by `dqlited status`. */
export type Status = {
  readonly version: string;
  readonly processId: number;
  readonly uptimeMs: number;
  readonly id: bigint;
  readonly address: string;
  readonly listen: string;
  /** Set if this server has seen its id alive elsewhere, in which case `address` may lead there. */
  readonly isClone?: true;
  /**
   * Who can use this server's port: a `PortProtection` value such as `TLS` or `this machine` (see
   * src/cluster/members/identity/port-protection.ts).
   */
  readonly protection: string;
  /** Undefined if this server has no certificate. */
  readonly tls: TlsStatus | undefined;
  readonly dataDir: string;
  /** The SQLite build in use. */
  readonly engine: string;
  /** The modules of `--extension`. Absent if there are none. */
  readonly extensions?: readonly ExtensionStatus[];
  /** The I/O backend that writes the Raft log. See --disk-backend. */
  readonly disk: string;
  /** Why a faster disk I/O backend is not in use. Empty if the one in use is the fastest. */
  readonly diskReason: string;
  /**
   * The private interfaces of Node.js that do not work on this server, which therefore uses slower
   * fallbacks.
   */
  readonly fallbacks: readonly string[];
  /** Whether the disk is full. This server accepts no writes until space is freed. */
  readonly lacksSpace: boolean;
  readonly state: string;
  readonly role: string | undefined;
  /**
   * Whether this server is a witness, which replicates the log but serves no clients (see
   * --witness).
   */
  readonly isWitness: boolean;
  readonly term: number;
  readonly leader: { readonly id: bigint; readonly address: string } | undefined;
  /** Whether this server passes the checks of `/readyz`. See `Health`. */
  readonly ready: boolean;
  /** A one-sentence explanation of why this server has no leader. Undefined if it has one. */
  readonly noLeaderBecause: string | undefined;
  /** Why this server has stopped applying the log to its databases. Undefined if it hasn't. */
  readonly stoppedBecause: string | undefined;
  /**
   * The directories that hold data that this server has set aside because it diverged from the
   * cluster's.
   */
  readonly setAside: readonly AsideStatus[];
  readonly lastIndex: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly snapshotIndex: number;
  /** Undefined unless --backup-to is set. */
  readonly archive: ArchiveStatus | undefined;
  /** The findings of the background scrub. See --scrub-interval. */
  readonly scrub: ScrubStatus;
  readonly connections: number;
  /** The names that the request's `DatabaseQuery` selects. */
  readonly databases: readonly string[];
  /** The number of all databases. A server of 0.9.0 or earlier names them all instead. */
  readonly databaseCount?: number;
  /** The leases of `dqlited run --exclusive`. */
  readonly leases: readonly LeaseStatus[];
  /**
   * Each thread's longest event loop iteration in the last minute, which is how long clients or
   * peers had to wait.
   */
  readonly longestTurns: { readonly main: LongTurn; readonly raft: LongTurn };
  /** The oldest SQL requests in flight, at most 100. */
  readonly statements: readonly RunningStatement[];
  readonly servers: readonly ServerStatus[];
  /**
   * How many more voters can fail before writes stop. Undefined unless this server is the leader.
   */
  readonly toleratedFailures: number | undefined;
};

/**
 * A directory of files that this server has set aside because they diverged from the cluster's
 * data. It is itself a valid data directory.
 */
export type AsideStatus = {
  /** Set if the files were damaged instead. */
  readonly isDamaged?: true;
  readonly path: string;
  /** The id that this server had when it set the files aside. */
  readonly server: string;
  /** When the files were set aside, in ISO 8601 format. */
  readonly at: string;
  readonly why: string;
};

/** The instances of `dqlited run --exclusive` that have claimed a database. */
export type LeaseStatus = {
  readonly database: string;
  /** Undefined if the standbys are waiting for another database. */
  readonly holder:
    | {
        readonly name: string;
        /** `silent` if it has stopped renewing, and `released` if it has been told to hand over. */
        readonly state: 'active' | 'silent' | 'released';
        readonly leaseMs: number;
      }
    | undefined;
  /** In the order in which they take over. */
  readonly standbys: readonly string[];
};

/** This server's view of the cluster's archive. */
export type ArchiveStatus = {
  /** The archive's location, from --backup-to. */
  readonly to: string;
  /** The values of --backup-endpoint, without credentials, and of --backup-region. */
  readonly endpoint?: string | undefined;
  readonly region?: string | undefined;
  /** The address of the server that is writing the archive. Undefined if none is. */
  readonly writer: string | undefined;
  /**
   * Every write acknowledged more than this many milliseconds ago is in the archive. Undefined if
   * not yet known, and while the archive is damaged.
   */
  readonly ageMs: number | undefined;
  /** The number of the current timeline. Undefined if not yet known. */
  readonly timeline: number | undefined;
  /**
   * Whether the archive has fallen much further behind the cluster than --backup-interval allows.
   */
  readonly lags: boolean;
  /** Why this server cannot use the archive. Undefined if it can. */
  readonly problem: string | undefined;
  /**
   * The time since the start of the last verification that read every object back and left the
   * archive restorable.
   */
  readonly verifiedAgeMs?: number | undefined;
  /**
   * How many snapshots and log objects that verification had to skip, such as those in cold storage,
   * and the error for one of them.
   */
  readonly unreadable?: { readonly count: number; readonly example: string } | undefined;
  /** What is wrong with the current timeline, until a new snapshot has replaced it. */
  readonly damage?: string | undefined;
  /** The time since an object was last found missing or corrupt. */
  readonly damagedAgeMs?: number | undefined;
  /** Whether the archive that this server has seen at this location before is gone. */
  readonly hasVanished?: boolean;
  /** Whether the archive holds objects from before it had a key. */
  readonly hasUnencrypted?: boolean;
  /** The name of an earlier cluster whose archive this cluster found when it started empty. */
  readonly predecessor?: string | undefined;
  /** Whether this server is certain that it is the only writer of the archive that it sees. */
  readonly isSoleWriter?: boolean;
  readonly encryption?: ArchiveEncryption;
};

/** How the archive is encrypted. Keys appear as their fingerprints. */
export type ArchiveEncryption = {
  /** The key of the newest timeline, or `none`, or `unknown`. Undefined if not yet known. */
  readonly key: string | undefined;
  /** The keys that this server was started with. New timelines get the first. */
  readonly ownKeys: readonly string[];
  /** The value of --backup-key-file. */
  readonly keyFile: string | undefined;
  /** Why that file cannot be used now. */
  readonly keyFileProblem: string | undefined;
  /** The keys that some timeline needs, but that the file does not hold now. */
  readonly missingKeys: readonly string[];
  /** On the writer, why it does not change to its first key yet. */
  readonly obstacle: string | undefined;
  /** Whether the data has been in an encrypted archive, and no operator has accepted plaintext since. */
  readonly isExpected: boolean;
};

/** The contents of the cluster's archive. */
export type ArchiveContents = {
  /** The time ranges that can be restored, oldest first. */
  readonly ranges: readonly {
    readonly timeline: number;
    readonly fromMs: number;
    readonly untilMs: number;
    readonly snapshots: number;
  }[];
  readonly sizeBytes?: number;
  /** Why the archive could not be listed. */
  readonly problem?: string;
};

/** The results of scrubbing this server's files. */
export type ScrubStatus = {
  /** The time since the last complete scrub. Undefined before the first one. */
  readonly ageMs: number | undefined;
  /** The number of corrupt regions found since startup. */
  readonly damaged: number;
  /**
   * The number of corrupt pages that a request ran into, and that had to be fetched from another
   * server while the request waited.
   */
  readonly rescued: number;
};

/** This server's view of one member of the cluster. */
export type ServerStatus = {
  readonly id: bigint;
  readonly address: string;
  readonly role: string;
  /** Whether this server is connected to the member. Undefined for this server itself. */
  readonly connected: boolean | undefined;
  /**
   * The newest log entry that the member has on disk. Undefined unless this server is the leader
   * and the member has acknowledged an entry to it.
   */
  readonly matchIndex: number | undefined;
  /** The time since the member's last response. Undefined unless this server is the leader. */
  readonly answeredMs: number | undefined;
  /**
   * The time since the member last made progress, meaning that its log either was up to date or
   * received an entry. Undefined unless this server is the leader.
   */
  readonly followedMs: number | undefined;
  /**
   * Why the member's log is not keeping up with the leader's. Undefined if it is, or if this server
   * doesn't know.
   */
  readonly problem: string | undefined;
};

/** A module that `--extension` has loaded. */
export type ExtensionStatus = {
  /** The file's name, and a short hash of its content. */
  readonly name: string;
  readonly digest: string;
  /** Includes the aggregates. */
  readonly functions: readonly string[];
  readonly collations: readonly string[];
};

/** Selects a page of this server's databases, in the order of their names. The default is all. */
export interface DatabaseQuery {
  readonly prefix?: string | undefined;
  /** The last name of the previous page. */
  readonly after?: string | undefined;
  readonly limit?: number | undefined;
}
