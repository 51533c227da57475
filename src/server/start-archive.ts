import { resolve } from 'node:path';
import { MessageChannel, type MessagePort } from 'node:worker_threads';
import type { Archive } from '../archive/format/archive.ts';
import { type ArchiveLocation, openLocation } from '../archive/format/archive-location.ts';
import { readKeyring } from '../archive/format/keyring.ts';
import {
  markEncrypted,
  readKnownArchive,
  wasEncrypted,
  writeKnownArchive,
} from '../archive/format/known-archive.ts';
import { encodeHeartbeat, type Heartbeat } from '../archive/lease/heartbeat.ts';
import type { ArchiveThreadData } from '../archive/thread/archive-messages.ts';
import { ArchiveThread } from '../archive/thread/archive-thread.ts';
import { DatabaseDigests } from '../archive/thread/database-digests.ts';
import { bufferSizes } from '../archive/writer/buffer-sizes.ts';
import type { Instant } from '../base/ids.ts';
import type { Logger } from '../base/logger.ts';
import { NewestEntryQueries } from '../cluster/members/view/newest-entry.ts';
import type { Consensus } from '../gateway/ports/consensus.ts';
import type { Audit } from '../observe/audit.ts';
import { textOfName } from '../protocol/kinds.ts';
import type { Server } from '../protocol/log.ts';
import { archiveNameOf } from '../protocol/report.ts';
import type { SqlStateMachine } from '../replica/state-machine.ts';
import { nodeClock } from '../runtime/process/node-clock.ts';
import { type Config, memoryBudget } from '../settings/config.ts';
import type { Identity } from '../storage/directory/app-files.ts';
import type { DataDirectory } from '../storage/directory/directory.ts';
import { recordLoss } from '../storage/directory/losses.ts';
import { NodeDisk } from '../storage/disk/node-disk.ts';
import { reportOf } from '../wire/queries/cluster.ts';
import { isVacant } from '../wire/queries/listening.ts';
import { reportIfSupported } from '../wire/queries/member-reports.ts';
import type { Dial } from '../wire/socket.ts';
import { ArchiveHeartbeats } from './archive-heartbeats.ts';
import { garbageBytes } from './daemon-options.ts';

/** The timeout for asking a member for its report. */
const reportTimeoutMs = 2000;
/** Linux takes three seconds to report that a host on its network is gone. */
const vacancyTimeoutMs = 4000;

export interface ArchiveDependencies {
  readonly config: Config;
  readonly identity: Identity;
  /** The name of the cluster's directory in the archive. See `archiveNameOf`. */
  readonly cluster: string;
  /** The cluster's current name, which differs from `cluster` after a recovery. */
  readonly clusterName: string | undefined;
  /** See `Holder.replaced`. */
  readonly replaced: readonly string[] | undefined;
  /** The data directory. */
  readonly directory: string;
  /** The port for reading the committed log. Undefined if there is no archive. */
  readonly log: MessagePort | undefined;
  readonly consensus: Pick<Consensus, 'latest'>;
  readonly machine: SqlStateMachine;
  /** Connects to any server, for its report. */
  readonly dial: Dial;
  /** Connects only to the servers of this cluster. */
  readonly memberDial: Dial;
  /** Aborted when this server stops. */
  readonly signal: AbortSignal;
  readonly logger: Logger;
  readonly audit: Audit;
}

/**
 * Creates the channel from the Raft thread to the archive thread. Returns undefined if there is no
 * archive.
 */
export function archiveChannel({ backupTo }: Config): MessageChannel | undefined {
  return backupTo === undefined ? undefined : new MessageChannel();
}

/** Starts the archive thread. Returns undefined if there is no archive. */
export async function startArchive(deps: ArchiveDependencies): Promise<ArchiveThread | undefined> {
  const data = threadData(deps);
  if (data === undefined) return undefined;
  const location = `${data.location.to.replace(/\/+$/, '')}/${data.cluster}`;
  const knownCreatedMs = await readKnownArchive(deps.directory, location);
  const { fingerprints, keys } = readKeyring(data.location.keyFile);
  // Query the leader over a dedicated connection, so as not to delay client reads, which also have
  // to query it.
  const questions = new NewestEntryQueries({ ...deps, dial: deps.memberDial });
  const digests = new DatabaseDigests(deps.machine, nodeClock, deps.signal);
  const heartbeats = new ArchiveHeartbeats(deps.memberDial, () => silentMembers(deps));
  deps.signal.addEventListener('abort', () => heartbeats.close());
  const responses = {
    sendHeartbeat: (heartbeat: Heartbeat) =>
      heartbeats.send(otherMembers(deps), encodeHeartbeat(heartbeat)),
    newestEntry: async () => (await questions.ask()).index,
    rememberArchive: (createdMs: number) => writeKnownArchive(deps.directory, location, createdMs),
    async recordLoss(what: string): Promise<void> {
      deps.logger.error({ what }, 'acknowledged data is lost');
      await recordLoss(new NodeDisk(), deps.directory, what);
    },
    otherAddresses: async () => otherMembers(deps).map(({ address }) => address),
    // Silence at the old address could be a firewall, unless an operator has confirmed the move.
    isVacant: async (address: string) =>
      deps.config.confirmMove === deps.identity.address ||
      isVacant(address, AbortSignal.timeout(vacancyTimeoutMs)),
    obstacleToKey: () => obstacleToKey(deps, fingerprints[0]),
    onErasure(name: string, acceptedMs: number): void {
      const accepted = new Date(acceptedMs).toISOString();
      deps.audit.record('database erased', { database: textOfName(name), accepted });
    },
    rememberEncryption: () => markEncrypted(deps.directory),
    digestDatabases: async () => (deps.config.fingerprintInterval > 0 ? digests.take() : undefined),
  };
  const known = { knownCreatedMs, keys, wasEncrypted: wasEncrypted(deps.directory) };
  return new ArchiveThread({ ...data, ...known }, responses, nodeClock, deps.logger);
}

/**
 * Returns why the archive cannot change to this key yet. Every member must have it as its first key,
 * or successive writers would change back and forth.
 */
async function obstacleToKey(
  deps: ArchiveDependencies,
  key: string | undefined,
): Promise<string | undefined> {
  const obstacleAt = async (address: string): Promise<string | undefined> => {
    const report = await reportIfSupported(address, deps.dial);
    // C dqlite has no report, and never writes an archive.
    if (report === undefined) return undefined;
    const archiving = report.member?.archiving;
    if (archiving === undefined) return `${address} is starting`;
    if (!archiving.isOn || archiving.keys[0] === key) return undefined;
    return `${address} has ${archiving.keys.length === 0 ? 'no key' : 'another first key'}`;
  };
  const obstacles = await Promise.all(
    otherMembers(deps).map(({ address }) =>
      obstacleAt(address).catch(() => `${address} does not respond`),
    ),
  );
  return obstacles.find((obstacle) => obstacle !== undefined);
}

/** Asks the leader which members it no longer hears from. Returns none if it does not say. */
async function silentMembers({ consensus, dial }: ArchiveDependencies): Promise<readonly string[]> {
  const { leader } = consensus.latest;
  if (leader === undefined) return [];
  const signal = AbortSignal.timeout(reportTimeoutMs);
  const report = await reportOf(leader.address, undefined, signal, dial).catch(() => undefined);
  return report?.member?.silent ?? [];
}

function otherMembers({ consensus, identity }: ArchiveDependencies): Server[] {
  return consensus.latest.configuration.servers.filter(({ id }) => id !== identity.id);
}

/** Opens this cluster's archive on the calling thread. Returns undefined if there is none. */
export async function openArchive(
  config: Config,
  directory: DataDirectory,
): Promise<Archive | undefined> {
  const location = archiveLocationOf(config);
  if (location === undefined) return undefined;
  // Loaded lazily, because a normal start does not need it.
  const { Archive } = await import('../archive/format/archive.ts');
  const name = archiveNameOf(await directory.founding());
  return new Archive(await openLocation(location), name, readKeyring(location.keyFile));
}

function archiveLocationOf(config: Config): ArchiveLocation | undefined {
  const {
    backupEndpoint: endpoint,
    backupKeyFile: keyFile,
    backupRegion: region,
    backupTo,
  } = config;
  if (backupTo === undefined) return undefined;
  // biome-ignore lint/style/noProcessEnv: the credentials for S3 are where the tools of AWS look for them
  return { to: backupTo, keyFile, endpoint, region, environment: process.env };
}

/** Builds the archive thread's startup data. Returns undefined if there is no archive. */
function threadData({
  cluster,
  clusterName,
  config,
  identity,
  log,
  replaced,
}: ArchiveDependencies):
  | Omit<ArchiveThreadData, 'knownCreatedMs' | 'keys' | 'wasEncrypted'>
  | undefined {
  const { backupInterval, backupKeep } = config;
  const location = archiveLocationOf(config);
  if (location === undefined || log === undefined) return undefined;
  return {
    location,
    cluster,
    self: {
      server: String(identity.id),
      address: identity.address,
      cluster: clusterName,
      replaced,
    },
    dataDir: resolve(config.dataDir),
    verifyIntervalMs: config.backupVerifyInterval,
    verifyBytesPerSecond: config.backupVerifyRate,
    startedAt: (nodeClock.now() - performance.now()) as Instant,
    intervalMs: backupInterval,
    keepMs: backupKeep,
    latencyMs: config.networkLatency,
    sizes: bufferSizes(memoryBudget(config)?.archiveBytes),
    garbageBytes: garbageBytes(config),
    log,
  };
}
