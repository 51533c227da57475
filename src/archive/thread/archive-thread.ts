import { Worker } from 'node:worker_threads';
import type { Clock, Timer } from '../../base/clock.ts';
import type { Index } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import { keyConditions, lossConditions } from '../../observe/archive-conditions.ts';
import type { ArchiveContents, ArchiveEncryption, ArchiveStatus } from '../../observe/status.ts';
import {
  noKey,
  type Sighting,
  type SnapshotProgress,
  type SnapshotRequest,
  unknownKey,
} from '../../protocol/backup.ts';
import { youngGeneration } from '../../runtime/process/memory-policy/sizes.ts';
import { coarseClock } from '../../runtime/process/node-clock.ts';
import { Channel } from '../../runtime/rpc/channel.ts';
import { keyFingerprint } from '../format/keyring.ts';
import { decodeHeartbeat } from '../lease/heartbeat.ts';
import type { ArchiveProgress } from '../writer/archive-writer.ts';
import { type ArchiveThreadData, type MainThreadQueries, services } from './archive-messages.ts';
import type { KeyFileState } from './key-file-check.ts';

/**
 * The worker's entry point: the TypeScript file when running from source, and the compiled file
 * otherwise.
 */
const workerEntry = new URL(
  import.meta.url.endsWith('.ts') ? './archive-worker.ts' : './archive-worker.js',
  import.meta.url,
);

/**
 * The archive's age is the time since the latest point up to which it is known to be complete. The
 * archive is considered to be lagging once its age exceeds both this limit and ten times
 * --backup-interval.
 */
const lagMs = 60_000;
const checkMs = 1000;
/** How long shutdown waits for the rest of the log to be archived. */
const stopMs = 5000;
/** A listing of the archive is reused for this multiple of the time that it took. */
const listingReuseRatio = 30;

/** Runs the archive thread, and warns when the archive lags or has been lost. */
export class ArchiveThread {
  readonly #data: ArchiveThreadData;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #worker: Worker;
  readonly #channel: Channel;
  readonly #startedAt: number;
  #progress: ArchiveProgress = {
    writer: undefined,
    completeAt: undefined,
    archivedIndex: undefined,
    timeline: undefined,
    problem: undefined,
    health: {},
    hasVanished: false,
    isSoleWriter: false,
    key: undefined,
    obstacleToKey: undefined,
  };
  readonly #fingerprints: readonly string[];
  #keyFile: KeyFileState | undefined;
  #listing: { readonly contents: Promise<ArchiveContents>; staleAt: number } | undefined;
  #loggedLosses: readonly string[] = [];
  #warned = false;
  #timer: Timer | undefined;

  constructor(data: ArchiveThreadData, questions: MainThreadQueries, clock: Clock, logger: Logger) {
    this.#data = data;
    this.#fingerprints = data.keys.map((key) => keyFingerprint(Buffer.from(key)));
    this.#clock = clock;
    this.#startedAt = clock.now();
    this.#logger = logger;
    this.#worker = new Worker(workerEntry, {
      name: 'archive',
      workerData: data,
      transferList: [data.log],
      resourceLimits: youngGeneration('archive'),
    });
    this.#channel = new Channel(this.#worker, clock);
    this.#channel.serve(services.mainThread, {
      ...questions,
      progress: (progress, keyFile) => {
        this.#keyFile = keyFile;
        this.#progress = progress;
      },
      damage: (what) => logger.warn({ to: data.location.to, what }, 'the archive is damaged'),
      timeline(timeline, because, isAlarming) {
        const fields = { to: data.location.to, timeline, because };
        logger[isAlarming ? 'warn' : 'info'](fields, 'starting a new timeline in the archive');
      },
    });
    this.#worker.on('error', (error) => {
      logger.error({ err: error }, 'archiving has stopped: restart the server');
      // Withdraw this server's claim to the lease, so that its successor is not seen as a second writer.
      this.#progress = { ...this.#progress, isSoleWriter: false, problem: error.message };
    });
    this.#worker.on('exit', () => this.#channel.close(new Error('the archive thread has ended')));
    this.#watch();
  }

  get status(): ArchiveStatus {
    const { completeAt, hasVanished, health, problem, timeline, writer } = this.#progress;
    const since = this.#clock.now() - (completeAt ?? this.#startedAt);
    const damage = health.damage?.what;
    const ageMs =
      completeAt === undefined || damage !== undefined ? undefined : Math.max(0, Math.ceil(since));
    const lags = since > Math.max(lagMs, 10 * this.#data.intervalMs);
    const { endpoint, region, to } = this.#data.location;
    return {
      to,
      endpoint: endpoint?.replace(/\/\/.*@/, '//'),
      region,
      writer,
      ageMs,
      timeline,
      lags,
      problem,
      damage,
      hasVanished,
      verifiedAgeMs: ageOf(health.verifiedMs),
      unreadable: health.unreadable,
      damagedAgeMs: ageOf(health.damagedMs),
      hasUnencrypted: health.hasUnencrypted === true,
      predecessor: health.createdMs === undefined ? undefined : health.predecessor,
      isSoleWriter: this.#progress.isSoleWriter,
      encryption: this.#encryption(),
    };
  }

  #encryption(): ArchiveEncryption {
    const { health, key: found, obstacleToKey } = this.#progress;
    const recorded = Object.entries(health.keys ?? {})
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([, key]) => key);
    const key = found === unknownKey ? (recorded.findLast((one) => one !== noKey) ?? found) : found;
    const inFile = this.#keyFile?.fingerprints ?? this.#fingerprints;
    const needed = new Set([...recorded, key ?? noKey].filter((one) => one !== noKey));
    const wasEncrypted = this.#data.wasEncrypted || health.plaintext === 'unexpected';
    return {
      key,
      ownKeys: this.#fingerprints,
      keyFile: this.#data.location.keyFile,
      keyFileProblem: this.#keyFile?.problem,
      missingKeys: [...needed].filter((one) => !inFile.includes(one)),
      obstacle: obstacleToKey,
      isExpected: wasEncrypted && health.plaintext !== 'accepted',
    };
  }

  /** See `ArchiveProgress.archivedIndex`. */
  get archivedIndex(): number | undefined {
    return this.#progress.archivedIndex;
  }

  /** Passes on the writer's heartbeat. Returns true if this server accepts it. */
  async hear(text: string): Promise<boolean> {
    const heartbeat = decodeHeartbeat(text);
    if (heartbeat === undefined) return false;
    return this.#channel
      .remote(services.archive)
      .call('hear', heartbeat)
      .catch(() => false);
  }

  /** Starts or polls a request for a snapshot. Returns undefined if this server is not the writer. */
  snapshot(request: SnapshotRequest): Promise<SnapshotProgress | undefined> {
    if (this.#listing !== undefined && Number.isFinite(this.#listing.staleAt))
      this.#listing = undefined;
    return this.#channel.remote(services.archive).call('snapshot', request);
  }

  /** Looks for a snapshot in the storage. See `SnapshotProgress.snapshot`. */
  findSnapshot(snapshot: string): Promise<Sighting> {
    return this.#channel.remote(services.archive).call('findSnapshot', snapshot);
  }

  /** See `ArchiveWriter.flush`. */
  flush(): Promise<Index | undefined> {
    return this.#channel
      .remote(services.archive)
      .call('flush')
      .catch(() => undefined);
  }

  /** Lists the archive, or returns a recent listing. */
  contents(): Promise<ArchiveContents> {
    const beganAt = this.#clock.now();
    if (this.#listing !== undefined && beganAt < this.#listing.staleAt)
      return this.#listing.contents;
    const contents = this.#channel
      .remote(services.archive)
      .call('contents')
      .then(
        (found) => {
          listing.staleAt = beganAt + listingReuseRatio * (this.#clock.now() - beganAt);
          return found;
        },
        (error: Error) => {
          listing.staleAt = beganAt;
          return { ranges: [], problem: error.message };
        },
      );
    const listing: { contents: Promise<ArchiveContents>; staleAt: number } = {
      contents,
      staleAt: Number.POSITIVE_INFINITY,
    };
    this.#listing = listing;
    return contents;
  }

  /**
   * Flushes the rest of the log to the archive, waiting at most `stopMs`, and terminates the
   * thread.
   */
  async stop(): Promise<void> {
    this.#timer?.cancel();
    const limit = this.#clock.after(stopMs, () => void this.#worker.terminate());
    // Ignore a rejection, which only means that the thread has already exited.
    await this.#channel
      .remote(services.archive)
      .call('stop')
      .catch(() => {});
    limit.cancel();
    await this.#worker.terminate();
  }

  #watch(): void {
    const { ageMs, lags, problem, to, writer } = this.status;
    // Warn immediately if archiving has never worked, which suggests a misconfiguration. Once it
    // has worked, tolerate short outages of the object store.
    const mustWarn = lags || (ageMs === undefined && problem !== undefined);
    if (mustWarn !== this.#warned) {
      this.#warned = mustWarn;
      if (mustWarn) this.#logger.warn({ to, ageMs, writer, problem }, 'the archive lags behind');
      else this.#logger.info({ to, writer }, 'the archive is up to date again');
    }
    const { address } = this.#data.self;
    const losses = [
      ...lossConditions({ address, directory: this.#data.dataDir }, this.status),
      ...keyConditions(address, this.status),
    ];
    for (const { cause, name, next } of losses) {
      if (!this.#loggedLosses.includes(name)) this.#logger.warn({ to, next }, cause);
    }
    this.#loggedLosses = losses.map(({ name }) => name);
    this.#timer = coarseClock.after(checkMs, () => this.#watch());
  }
}

function ageOf(timeMs: number | undefined): number | undefined {
  return timeMs === undefined ? undefined : Math.max(0, Date.now() - timeMs);
}
