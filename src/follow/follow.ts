import { setTimeout as sleep } from 'node:timers/promises';
import { anySignal } from '../base/signals.ts';
import { connected, linesOf, type Source } from '../client/internal.ts';
import { pageBytes } from '../protocol/commands.ts';
import { type PagesLine, pageFeedHeartbeatMs, type VersionLine } from '../protocol/page-feed.ts';
import { ClientError, SubscriptionError } from '../wire/client-error.ts';
import { connectToLeader, refusedForMs, type ServerList } from '../wire/leader.ts';
import { Checkpoints } from './checkpoints.ts';
import { FollowedFile } from './followed-file.ts';
import { PositionFile } from './position-file.ts';

export interface FollowOptions {
  readonly servers: ServerList;
  readonly database: string;
  readonly path: string;
  /** How long to wait for a missing database, or for the cluster while there is no file yet. */
  readonly timeoutMs: number;
  /** Aborting this signal ends the command. */
  readonly signal: AbortSignal;
  readonly report: (message: string) => void;
  /** Called as a copy of all pages arrives. */
  readonly onCopied: (bytes: number, totalBytes: number) => void;
  /** Called at the start if the file is intact, so that readers can use it however far it lags. */
  readonly onResumed: () => void;
  /** Called when the file is first current. */
  readonly onReady: () => void;
}

/** A server that is silent for this long is presumed dead. */
const silenceMs = 10 * pageFeedHeartbeatMs;
const retryMs = 500;
/** The limits of one search for a server. A shorter one would fail without learning why. */
const search = { minMs: 1000, maxMs: 10_000 };

/**
 * A restarted server knows only recent revisions. The file of a quiet database therefore gets a
 * newer one this often while other databases advance the log.
 */
const restampMs = 10_000;

/** What the command can wait for. */
type Obstacle = 'cluster' | 'database';

/** Keeps a file current until the signal is aborted. */
export async function follow(options: FollowOptions): Promise<void> {
  const file = await FollowedFile.open(options.path);
  if (file.revision !== undefined) options.onResumed();
  else if (file.wal !== undefined) {
    options.report(`${options.path} has been changed by another program`);
  }
  const follower = new Follower(file, options);
  try {
    await follower.run();
  } catch (error) {
    if (!options.signal.aborted) throw error;
  } finally {
    file.abandon();
  }
  // Until a checkpoint, the file and its log have the values that were deleted last.
  await file.wal?.checkpoint(0);
}

class Follower {
  readonly #file: FollowedFile;
  readonly #options: FollowOptions;
  readonly #failure = new AbortController();
  readonly #position: PositionFile;
  readonly #checkpoints: Checkpoints;
  /** The version that readers see. Its revision may be newer than the one in the file. */
  #version: VersionLine | undefined;
  #committedAt = Number.NEGATIVE_INFINITY;
  #checkedAt = 0;
  #hasLostContact = false;
  /** Set while the command waits for something that counts against its timeout. */
  #awaited: Obstacle | undefined;
  #waitsSince = performance.now();

  constructor(file: FollowedFile, options: FollowOptions) {
    this.#file = file;
    this.#options = options;
    this.#position = new PositionFile(options.path, (error) => this.#failure.abort(error));
    this.#checkpoints = new Checkpoints(options.report);
  }

  async run(): Promise<void> {
    const signal = anySignal([this.#options.signal, this.#failure.signal]);
    for (;;) {
      try {
        await this.#attempt(signal);
      } catch (error) {
        signal.throwIfAborted();
        if (!(error instanceof ClientError)) throw error;
        this.#waitOut(error);
        await sleep(Math.min(retryMs, this.#remainingMs()), undefined, { signal });
        if (this.#remainingMs() === 0 && this.#awaited !== undefined) throw error;
      }
    }
  }

  #remainingMs(): number {
    return Math.max(0, this.#waitsSince + this.#options.timeoutMs - performance.now());
  }

  async #attempt(signal: AbortSignal): Promise<void> {
    const { database, servers } = this.#options;
    const timeoutMs = Math.ceil(
      Math.min(Math.max(this.#remainingMs(), search.minMs), search.maxMs),
    );
    const learnMembers = async (): Promise<void> => {
      const limit = anySignal([signal, AbortSignal.timeout(timeoutMs)]);
      (await connectToLeader(servers, limit, refusedForMs)).close();
    };
    await learnMembers();
    await this.#apply({
      addresses: () => servers.inTurn(),
      database,
      dial: servers.dial,
      signal,
      timeoutMs,
      onLoss: (error) => {
        this.#lose(error);
        // The members may have changed since the start.
        learnMembers().catch(() => {});
      },
    });
  }

  /**
   * Says why the command is waiting.
   * @throws the error, if waiting cannot help
   */
  #waitOut(error: ClientError): void {
    const obstacle = obstacleOf(error);
    if (obstacle === undefined) throw error;
    if (obstacle === 'cluster' && this.#file.wal !== undefined) {
      // Once readers have a file, the cluster may be away for as long as it likes.
      this.#waitsSince = performance.now();
      this.#awaited = undefined;
      this.#lose(error);
    } else if (obstacle !== this.#awaited) {
      this.#awaited = obstacle;
      this.#options.report(`waiting: ${error.message}`);
    }
  }

  #lose({ message }: ClientError): void {
    if (!this.#hasLostContact) this.#options.report(`lost contact: ${message}`);
    this.#hasLostContact = true;
  }

  async #apply(source: Source): Promise<void> {
    const request = () => {
      const { hadDeletedValues, revision } = this.#file;
      const after = this.#version?.revision ?? (hadDeletedValues ? undefined : revision);
      return { path: after === undefined ? 'pages' : `pages?after=${after}` };
    };
    for await (const text of linesOf(source, { request, silenceMs })) {
      if (text === connected) {
        this.#file.rollBack();
        continue;
      }
      this.#waitsSince = performance.now();
      const line: PagesLine | VersionLine = JSON.parse(text);
      if ('pages' in line) this.#write(line);
      else await this.#finishUpdate(line);
    }
  }

  #write({ numbers, outOf, pages }: PagesLine): void {
    const { database, onCopied, report } = this.#options;
    if (outOf !== undefined && !this.#file.hasUpdate) {
      report(`copying all of ${database} (${((outOf * pageBytes) / 1e6).toFixed(1)} MB)`);
    }
    const bytes = Buffer.from(pages, 'base64');
    for (const [at, number] of numbers.entries()) {
      this.#file.write(number, bytes.subarray(at * pageBytes, (at + 1) * pageBytes));
    }
    if (outOf !== undefined) onCopied((numbers.at(-1) ?? 0) * pageBytes, outOf * pageBytes);
  }

  async #finishUpdate(version: VersionLine): Promise<void> {
    const { database, onReady, report } = this.#options;
    const file = this.#file;
    const now = performance.now();
    const isOutdated = version.revision !== file.revision && now - this.#committedAt > restampMs;
    if (file.hasUpdate || isOutdated) {
      await file.commit(version);
      this.#committedAt = now;
    }
    if (now - this.#checkedAt >= pageFeedHeartbeatMs) {
      this.#checkedAt = now;
      file.wal?.checkInPlace();
    }
    this.#position.set(version);
    this.#failure.signal.throwIfAborted();
    if (this.#hasLostContact) report(`regained contact, and is current at index ${version.index}`);
    if (!version.exists && this.#version?.exists !== false) {
      report(`${database} was dropped: the file is empty until it is created again`);
    }
    if (this.#version === undefined) onReady();
    this.#hasLostContact = false;
    this.#awaited = undefined;
    this.#version = version;
    const isBusy = now - this.#committedAt < pageFeedHeartbeatMs;
    if (file.wal !== undefined) await this.#checkpoints.consider(file.wal, isBusy);
  }
}

function obstacleOf(error: ClientError): Obstacle | undefined {
  if (error instanceof SubscriptionError && error.reason === 'NOT_FOUND') return 'database';
  return error.code === 'refused' || error.code === 'misuse' ? undefined : 'cluster';
}
