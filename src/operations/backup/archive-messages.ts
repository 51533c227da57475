import type { MessagePort } from 'node:worker_threads';
import type { ArchiveProgress } from '../../archive/archive-writer.ts';
import type { ArchivePlace } from '../../archive/place.ts';
import type { ArchiveWriterDependencies } from '../../archive/writer-dependencies.ts';
import type { Instant } from '../../base/ids.ts';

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

/** From the archive thread. */
export type FromArchiveThread =
  | { readonly type: 'progress'; readonly progress: ArchiveProgress }
  | {
      readonly type: 'timeline';
      readonly timeline: number;
      readonly because: string;
      readonly isAlarming: boolean;
    }
  | { readonly type: 'question'; readonly number: number; readonly question: keyof Questions }
  | { readonly type: 'stopped' };

/** To the archive thread. */
export type ToArchiveThread =
  | { readonly type: 'answer'; readonly number: number; readonly answer: unknown }
  | { readonly type: 'noAnswer'; readonly number: number; readonly reason: string }
  | { readonly type: 'stop' };
