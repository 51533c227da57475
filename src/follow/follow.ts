import { setTimeout as sleep } from 'node:timers/promises';
import { connected, linesOf, type Source } from '../../packages/client/src/internal.ts';
import { anySignal } from '../base/signals.ts';
import { pageBytes } from '../protocol/commands.ts';
import { type PagesLine, pageFeedHeartbeatMs, type VersionLine } from '../protocol/page-feed.ts';
import { ClientError } from '../wire/client-error.ts';
import { connectToLeader, refusedForMs, type ServerList } from '../wire/leader.ts';
import { Checkpoints } from './checkpoints.ts';
import { FollowedFile } from './followed-file.ts';
import { PositionFile } from './position-file.ts';

export interface FollowOptions {
  readonly servers: ServerList;
  readonly database: string;
  readonly path: string;
  /** How long to look for a server while there is no file yet. */
  readonly timeoutMs: number;
  /** Aborting this signal ends the command. */
  readonly signal: AbortSignal;
  readonly report: (message: string) => void;
  /** Called as a copy of all pages arrives. */
  readonly onCopied: (bytes: number, totalBytes: number) => void;
  /** Called when the file is first current. */
  readonly onReady: () => void;
}

/** A server that is silent for this long is presumed dead. */
const silenceMs = 10 * pageFeedHeartbeatMs;
const retryMs = 200;

/**
 * A restarted server knows only recent revisions. The file of a quiet database therefore gets a
 * newer one this often while other databases advance the log.
 */
const restampMs = 10_000;

/** Keeps a file current until the signal is aborted. */
export async function follow(options: FollowOptions): Promise<void> {
  const file = await FollowedFile.open(options.path);
  if (file.wal !== undefined && file.revision === undefined) {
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

  constructor(file: FollowedFile, options: FollowOptions) {
    this.#file = file;
    this.#options = options;
    this.#position = new PositionFile(options.path, (error) => this.#failure.abort(error));
    this.#checkpoints = new Checkpoints(options.report);
  }

  async run(): Promise<void> {
    const { database, servers, timeoutMs } = this.#options;
    const signal = anySignal([this.#options.signal, this.#failure.signal]);
    const learnMembers = async (): Promise<void> => {
      const limit = anySignal([signal, AbortSignal.timeout(timeoutMs)]);
      (await connectToLeader(servers, limit, refusedForMs)).close();
    };
    const source: Source = {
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
    };
    for (;;) {
      try {
        await learnMembers();
        await this.#apply(source);
      } catch (error) {
        signal.throwIfAborted();
        // Once readers have a file, the cluster may be away for as long as it likes.
        const isOutage =
          error instanceof ClientError && !['refused', 'misuse'].includes(error.code);
        if (!isOutage || this.#file.wal === undefined) throw error;
        this.#lose(error);
        await sleep(retryMs, undefined, { signal });
      }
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
    this.#version = version;
    const isBusy = now - this.#committedAt < pageFeedHeartbeatMs;
    if (file.wal !== undefined) await this.#checkpoints.consider(file.wal, isBusy);
  }
}
