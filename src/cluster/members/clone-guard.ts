import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';
import type { Dial } from '../../../packages/client/src/internal.ts';
import { membersKnownBy, reportOf } from '../../admin/cluster.ts';
import { listedServers } from '../../admin/listed-servers.ts';
import { isListening } from '../../admin/listening.ts';
import { logsFromLeader } from '../../admin/member-reports.ts';
import { parseAddress } from '../../base/address.ts';
import type { Logger } from '../../base/logger.ts';
import { shellWord } from '../../base/shell-word.ts';
import type { Report } from '../../protocol/report.ts';
import type { Transition } from '../../raft/events.ts';
import { StartFailure } from '../../runtime/process/start-failure.ts';
import { type Config, electionTimeoutMs } from '../../settings/config.ts';
import type { Identity } from '../../storage/directory/app-files.ts';
import { cloneMarkerPath, markClone, readOriginal } from '../../storage/directory/clone-marker.ts';
import type { DataDirectory } from '../../storage/directory/directory.ts';
import type { RaftThread } from '../raft-thread/raft-thread.ts';
import {
  type CloneInquiry,
  type CloneVerdict,
  cloneVerdict,
  formerAddress,
  isIdAtWork,
  type Sighting,
} from './clone-verdict.ts';
import type { RaftStateTracker } from './raft-state-tracker.ts';

const askTimeoutMs = 2000;
/** The former address gets extra time to resolve, so that slow DNS does not hide the original. */
const lookupTimeoutMs = 12_000;
/** Many servers cannot reach their own public address, and every start of theirs waits this long. */
const ownAddressTimeoutMs = 500;
/** The pause between checks while a server with a new address waits. */
const unsureMs = 500;
/** The pause between checks while a running server has no leader. Most elections are shorter. */
const leaderlessMs = 3000;

export interface CloneGuardDependencies {
  readonly config: Config;
  readonly identity: Identity;
  readonly directory: DataDirectory;
  readonly dial: Dial;
  readonly raft: Pick<RaftThread, 'consensus'>;
  readonly raftState: Pick<RaftStateTracker, 'until'>;
  readonly logger: Logger;
  readonly onWaiting: ((because: string) => void) | undefined;
}

/**
 * Keeps a clone away from its original. Raft must not start while `because` is set. Without Raft, a
 * server knows neither members nor a leader, so it has nobody to forward to or to name to clients.
 */
export class CloneGuard {
  readonly #deps: CloneGuardDependencies;
  readonly #run = randomUUID();
  #verdict: CloneVerdict = { kind: 'genuine' };
  #wasLed = false;
  /** Since when every check has found the members working with this server's id. */
  #atWorkSince: number | undefined;

  constructor(deps: CloneGuardDependencies) {
    this.#deps = deps;
  }

  /** Why this server stays out of its cluster, or undefined if it may take part. */
  get because(): string | undefined {
    const verdict = this.#verdict;
    if (verdict.kind !== 'clone') return verdict.kind === 'unsure' ? verdict.because : undefined;
    const { directory } = this.#deps;
    return `server ID already in use: it was seen responding at ${verdict.original}, so this server is a clone. To make it a separate cluster, stop it and run \`dqlited recover ${shellWord(directory.path)}\`. To let it replace the original, stop both, delete ${shellWord(cloneMarkerPath(directory.path))}, and start only this one`;
  }

  /** What other servers need to know for their own checks. */
  get report(): Pick<Report, 'isClone' | 'run'> {
    return { run: this.#run, ...(this.#verdict.kind === 'clone' && { isClone: true }) };
  }

  /** Makes the first check. A server that binds its recorded address asks nobody. */
  async checkAtStart(): Promise<void> {
    const { config, directory } = this.#deps;
    const original = await readOriginal(directory.path);
    if (original !== undefined) return this.#adopt({ kind: 'clone', original });
    const inquiry = await this.#inquiry();
    if (formerAddress(inquiry) !== undefined) return this.#adopt(await this.#check());
    if (config.listen === undefined) return;
    const look = (address: string) => this.#look(address, ownAddressTimeoutMs);
    await this.#adopt(await cloneVerdict({ ...inquiry, recorded: [], listed: [], look }));
  }

  /** Resolves once this server may take part, which a clone never may. Rejects on abort. */
  async untilCleared(signal: AbortSignal): Promise<void> {
    while (this.#verdict.kind === 'unsure') {
      await pause(unsureMs, undefined, { signal });
      await this.#adopt(await this.#check());
    }
    if (this.#verdict.kind === 'clone' && !signal.aborted) await once(signal, 'abort');
    signal.throwIfAborted();
  }

  /**
   * Repeats the check whenever no leader contacts this server, since its twin may have been down at
   * first, or may have taken its place.
   * @throws StartFailure if this server turns out to be the clone
   */
  async watch(signal: AbortSignal): Promise<void> {
    const { identity, raft, raftState } = this.#deps;
    const isLeftOut = ({ configuration, leader }: Transition): boolean =>
      leader === undefined &&
      configuration.servers.some(({ id, role }) => id === identity.id && role !== 'spare');
    void raftState
      .until(({ leader }) => leader !== undefined)
      .then(() => {
        this.#wasLed = true;
      });
    for (;;) {
      await raftState.until(isLeftOut);
      await pause(leaderlessMs, undefined, { ref: false });
      if (signal.aborted) return;
      if (!isLeftOut(raft.consensus.latest)) continue;
      // A file that cannot be read just now is no reason to stop a server.
      const verdict = await this.#recheck().catch(() => undefined);
      if (verdict?.kind !== 'clone' || signal.aborted) continue;
      await this.#adopt(verdict);
      throw new StartFailure(this.because);
    }
  }

  async #recheck(): Promise<CloneVerdict> {
    const verdict = await this.#check();
    if (verdict.kind === 'clone' || this.#wasLed) return verdict;
    const { config, dial, identity } = this.#deps;
    const [timeoutMs, askedAt] = [electionTimeoutMs(config), performance.now()];
    const look = (address: string) => this.#look(address, askTimeoutMs);
    const logsAt = (leader: string) => logsFromLeader(leader, dial);
    const isAtWork = await isIdAtWork({ ...(await this.#inquiry()), look }, logsAt, timeoutMs);
    this.#atWorkSince = isAtWork ? (this.#atWorkSince ?? performance.now()) : undefined;
    // For up to two election timeouts, the members may just remember this server's previous run.
    const hasLasted = askedAt - (this.#atWorkSince ?? askedAt) > 3 * timeoutMs;
    return hasLasted && !this.#wasLed ? { kind: 'clone', original: identity.address } : verdict;
  }

  async #check(): Promise<CloneVerdict> {
    const { config, dial, identity } = this.#deps;
    const cluster = config.join ?? config.cluster;
    const { entries: listed } = await listedServers({ address: identity.address, cluster });
    const inquiry = await this.#inquiry();
    const former = parseAddress(formerAddress(inquiry) ?? '');
    if (former !== undefined && 'host' in former) {
      const inTime = AbortSignal.timeout(lookupTimeoutMs);
      await dial.resolver?.resolve(former.host, inTime).catch(() => {});
    }
    const look = (address: string) => this.#look(address, askTimeoutMs);
    return cloneVerdict({ ...inquiry, listed, look });
  }

  async #inquiry(): Promise<Pick<CloneInquiry, 'isMoving' | 'recorded' | 'self'>> {
    const { directory, identity } = this.#deps;
    const cluster = (await directory.founding())?.cluster;
    const recorded = (await directory.cluster()) ?? [];
    const isMoving = await directory.joining();
    return { self: { ...identity, cluster, run: this.#run }, recorded, isMoving };
  }

  async #look(address: string, timeoutMs: number): Promise<Sighting | undefined> {
    const { dial } = this.#deps;
    const signal = AbortSignal.timeout(timeoutMs);
    if (!(await isListening(address, signal).catch(() => false))) return undefined;
    const inTime = AbortSignal.timeout(askTimeoutMs);
    const [report, members] = await Promise.all([
      reportOf(address, undefined, inTime, dial).catch(() => undefined),
      membersKnownBy(address, inTime, dial).catch(() => undefined),
    ]);
    return (report ?? members) !== undefined || inTime.aborted ? { report, members } : undefined;
  }

  async #adopt(verdict: CloneVerdict): Promise<void> {
    const { directory, logger, onWaiting } = this.#deps;
    if (verdict.kind === 'clone') await markClone(directory.path, verdict.original);
    const before = this.because;
    this.#verdict = verdict;
    const { because } = this;
    if (because === undefined || because === before) return;
    logger.warn({ because }, 'this server stays out of its cluster');
    onWaiting?.(because);
  }
}
