import { MessageChannel, type MessagePort } from 'node:worker_threads';
import type { Dial } from '../../packages/client/src/socket.ts';
import { reportOf } from '../admin/cluster.ts';
import { readKey } from '../archive/place.ts';
import type { Instant } from '../base/ids.ts';
import type { Logger } from '../base/logger.ts';
import { NewestEntryQuestions } from '../cluster/members/newest-entry.ts';
import type { Consensus } from '../gateway/ports/consensus.ts';
import type { ArchiveThreadData } from '../operations/backup/archive-messages.ts';
import { ArchiveThread } from '../operations/backup/archive-thread.ts';
import { DatabaseDigests } from '../operations/backup/database-digests.ts';
import type { Config } from '../operations/settings/config.ts';
import { knownArchiveFormat } from '../protocol/report.ts';
import type { SqlStateMachine } from '../replica/state-machine.ts';
import { nodeClock } from '../runtime/process/node-clock.ts';
import type { Identity } from '../storage/directory/app-files.ts';

/** How long a member may take to tell its format. */
const reportTimeoutMs = 2000;

/** The dependencies of `startArchive`. */
export interface ArchiveDependencies {
  readonly config: Config;
  readonly identity: Identity;
  /** The name under which the cluster is archived: see `archiveNameOf`. */
  readonly cluster: string;
  /** The way to the committed log. Undefined: there is no archive. */
  readonly log: MessagePort | undefined;
  readonly consensus: Pick<Consensus, 'latest'>;
  readonly machine: SqlStateMachine;
  /** Connects to other servers. */
  readonly dial: Dial;
  /** Aborted when this server stops. */
  readonly signal: AbortSignal;
  readonly logger: Logger;
}

/**
 * The way from the Raft thread to the archive thread. Undefined: there is no archive.
 * @throws UsageError when the key of the archive cannot be used: that must not come to light later
 */
export function archiveChannel({ backupKeyFile, backupTo }: Config): MessageChannel | undefined {
  if (backupTo === undefined) return undefined;
  readKey(backupKeyFile);
  return new MessageChannel();
}

/** Starts the archive thread. Undefined: there is no archive. */
export function startArchive(deps: ArchiveDependencies): ArchiveThread | undefined {
  const data = threadData(deps);
  if (data === undefined) return undefined;
  // Its connection is its own: clients' reads ask the leader, too, and must not wait.
  const questions = new NewestEntryQuestions(deps);
  const digests = new DatabaseDigests(deps.machine, nodeClock, deps.signal);
  const answers = {
    newestEntry: async () => (await questions.ask()).index,
    membersKnowFormat: () => membersKnowFormat(deps),
    digestDatabases: async () => (deps.config.fingerprintInterval > 0 ? digests.take() : undefined),
  };
  return new ArchiveThread(data, answers, nodeClock, deps.logger);
}

/** A member that does not answer may be an old one. */
async function membersKnowFormat({
  consensus,
  dial,
  identity,
}: ArchiveDependencies): Promise<boolean> {
  const signal = AbortSignal.timeout(reportTimeoutMs);
  const others = consensus.latest.configuration.servers.filter(({ id }) => id !== identity.id);
  const reports = await Promise.all(
    others.map(({ address }) => reportOf(address, undefined, signal, dial).catch(() => undefined)),
  );
  return reports.every((report) => (report?.archiveFormat ?? 1) >= knownArchiveFormat);
}

/** The settings of the archive thread. */
function threadData({
  cluster,
  config,
  identity,
  log,
}: ArchiveDependencies): ArchiveThreadData | undefined {
  const { backupEndpoint, backupInterval, backupKeep, backupKeyFile, backupRegion, backupTo } =
    config;
  if (backupTo === undefined || log === undefined) return undefined;
  return {
    place: {
      to: backupTo,
      keyFile: backupKeyFile,
      endpoint: backupEndpoint,
      region: backupRegion,
      // biome-ignore lint/style/noProcessEnv: the credentials for S3 are where the tools of AWS look for them
      environment: process.env,
    },
    cluster,
    self: { server: String(identity.id), address: identity.address },
    startedAt: (nodeClock.now() - performance.now()) as Instant,
    intervalMs: backupInterval,
    keepMs: backupKeep,
    latencyMs: config.networkLatency,
    log,
  };
}
