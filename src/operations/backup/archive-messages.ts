import type { MessagePort } from 'node:worker_threads';
import type { ArchiveProgress } from '../../archive/archive-writer.ts';
import type { ArchivePlace } from '../../archive/place.ts';
import type { ArchiveWriterDependencies } from '../../archive/writer-dependencies.ts';
import type { Instant } from '../../base/ids.ts';
import { service } from '../../threads/remote.ts';

/** What the archive thread is started with. */
export interface ArchiveThreadData {
  readonly place: ArchivePlace;
  /** The name of the cluster. */
  readonly cluster: string;
  readonly self: { readonly server: string; readonly address: string };
  readonly startedAt: Instant;
  readonly intervalMs: number;
  readonly keepMs: number;
  readonly latencyMs: number;
  /** The way to the log, which the Raft thread has. */
  readonly log: MessagePort;
}

/** The questions that only the main thread can answer: it has the databases, and connections to the other servers. */
export type Questions = Pick<
  ArchiveWriterDependencies,
  'newestEntry' | 'membersKnowFormat' | 'digestDatabases'
>;

/** The main thread, for the archive thread. */
interface MainThreadService extends Questions {
  progress(progress: ArchiveProgress): void;
  timeline(timeline: number, because: string, isAlarming: boolean): void;
}

/** The addresses of the services of both threads. */
export const services = {
  mainThread: service<MainThreadService>('mainThread'),
  archive: service<{ stop(): Promise<void> }>('archive'),
};
