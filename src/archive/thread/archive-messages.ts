import type { MessagePort } from 'node:worker_threads';
import type { Index, Instant } from '../../base/ids.ts';
import type { ArchiveContents } from '../../observe/status.ts';
import type { Sighting, SnapshotProgress, SnapshotRequest } from '../../protocol/backup.ts';
import { service } from '../../runtime/rpc/remote.ts';
import type { ArchiveLocation } from '../format/archive-location.ts';
import type { Heartbeat } from '../lease/heartbeat.ts';
import type { ArchiveProgress } from '../writer/archive-writer.ts';
import type { BufferSizes } from '../writer/buffer-sizes.ts';
import type { ArchiveWriterDependencies } from '../writer/writer-dependencies.ts';
import type { KeyFileState } from './key-file-check.ts';

/** The startup data of the archive thread. */
export interface ArchiveThreadData {
  readonly location: ArchiveLocation;
  /** The keys that the key file held when the server started. */
  readonly keys: readonly Uint8Array[];
  readonly wasEncrypted: boolean;
  /** The name of the cluster. */
  readonly cluster: string;
  readonly self: ArchiveWriterDependencies['self'];
  readonly dataDir: string;
  readonly knownCreatedMs: number | undefined;
  readonly verifyIntervalMs: number;
  readonly verifyBytesPerSecond: number;
  readonly startedAt: Instant;
  readonly intervalMs: number;
  readonly keepMs: number;
  readonly latencyMs: number;
  readonly sizes: BufferSizes;
  /** The growth in buffer memory that forces a garbage collection. If undefined, V8 decides. */
  readonly garbageBytes: number | undefined;
  /** The port for reading the log from the Raft thread. */
  readonly log: MessagePort;
}

/**
 * The queries that only the main thread can answer, because it owns the databases and the
 * connections to other servers.
 */
export type MainThreadQueries = Pick<
  ArchiveWriterDependencies,
  | 'newestEntry'
  | 'obstacleToKey'
  | 'onErasure'
  | 'digestDatabases'
  | 'rememberArchive'
  | 'recordLoss'
  | 'sendHeartbeat'
  | 'otherAddresses'
  | 'isVacant'
> & {
  /** Stores `wasEncrypted` for the server's next start. */
  rememberEncryption(): Promise<void>;
};

/** The calls that the archive thread makes to the main thread. */
interface MainThreadService extends MainThreadQueries {
  progress(progress: ArchiveProgress, keyFile: KeyFileState | undefined): void;
  damage(what: string): void;
  timeline(timeline: number, because: string, isAlarming: boolean): void;
}

/** The calls that the main thread makes to the archive thread. */
interface ArchiveService {
  hear(heartbeat: Heartbeat): boolean;
  snapshot(request: SnapshotRequest): SnapshotProgress | undefined;
  findSnapshot(snapshot: string): Promise<Sighting>;
  flush(): Index | undefined;
  contents(): Promise<ArchiveContents>;
  stop(): Promise<void>;
}

/** The services that the two threads expose to each other. */
export const services = {
  mainThread: service<MainThreadService>('mainThread'),
  archive: service<ArchiveService>('archive'),
};
