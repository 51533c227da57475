import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { isIP } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import type { Dial } from '../../../packages/client/src/internal.ts';
import { memberReportVia, membersKnownBy, reportOf } from '../../admin/cluster.ts';
import { listedServers } from '../../admin/listed-servers.ts';
import { isListening } from '../../admin/listening.ts';
import { hostOf, parseAddress } from '../../base/address.ts';
import type { Logger } from '../../base/logger.ts';
import { shellWord } from '../../base/shell-word.ts';
import { anySignal } from '../../base/signals.ts';
import type { CloneState } from '../../gateway/ports/cluster-view.ts';
import type { Report } from '../../protocol/report.ts';
import type { Transition } from '../../raft/events.ts';
import { StartFailure } from '../../runtime/process/start-failure.ts';
import type { Config } from '../../settings/config.ts';
import type { Identity } from '../../storage/directory/app-files.ts';
import { cloneMarkerPath, markClone, readOriginal } from '../../storage/directory/clone-marker.ts';
import type { DataDirectory } from '../../storage/directory/directory.ts';
import type { RaftThread } from '../raft-thread/raft-thread.ts';
import {
  type CloneInquiry,
  type CloneVerdict,
  cloneVerdict,
  formerAddress,
  hasNamesake,
  type Sighting,
} from './clone-verdict.ts';
import type { RaftStateTracker } from './raft-state-tracker.ts';

const askTimeoutMs = 2000;
/** Names get extra time to resolve, so that slow DNS does not hide the original. */
const lookupTimeoutMs = 12_000;
/** A start waits this long for a silent member, or for a public address that it cannot reach. */
const startTimeoutMs = 500;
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
  #isOnlyMember = false;

  constructor(deps: CloneGuardDependencies) {
    this.#deps = deps;
  }

  /** Why this server stays out of its cluster, or undefined if it may take part. */
  get because(): string | undefined {
    if (this.#verdict.kind === 'unsure') return this.#verdict.because;
    return this.state === 'excluded' ? this.advice : undefined;
  }

  /** Undefined unless this server is a clone. */
  get state(): CloneState | undefined {
    if (this.#verdict.kind !== 'clone') return undefined;
    return this.#isOnlyMember ? 'isolated' : 'excluded';
  }

  /** The operator's choices, if this server is a clone. */
  get advice(): string | undefined {
    if (this.#verdict.kind !== 'clone') return undefined;
    const { path } = this.#deps.directory;
    const limits = this.#isOnlyMember
      ? ', which serves no dqlite drivers and writes no archive'
      : '';
    return `server ID already in use: it was seen responding at ${this.#verdict.original}, so this server is a clone${limits}. To make it a separate cluster, stop it and run \`dqlited recover ${shellWord(path)} --new-archive\`. To let it replace the original, stop both, delete ${shellWord(cloneMarkerPath(path))}, and start only this one`;
  }

  /** What other servers need to know for their own checks. */
  get report(): Pick<Report, 'isClone' | 'run'> {
    return { run: this.#run, ...(this.#verdict.kind === 'clone' && { isClone: true }) };
  }

  /** Makes the first check. A server that binds its recorded IP address asks nobody. */
  async checkAtStart(): Promise<void> {
    const { config, directory } = this.#deps;
    const inquiry = await this.#inquiry();
    const { recorded, self } = inquiry;
    this.#isOnlyMember = recorded.length === 1 && recorded[0]?.id === self.id;
    const original = await readOriginal(directory.path);
    if (original !== undefined) return this.#adopt({ kind: 'clone', original });
    if (formerAddress(inquiry) !== undefined) return this.#adopt(await this.#check());
    const look = (address: string) => this.#look(address, startTimeoutMs);
    const verdicts = await Promise.all([
      this.#askMembers(startTimeoutMs),
      config.listen === undefined
        ? undefined
        : cloneVerdict({ ...inquiry, recorded: [], listed: [], look }),
    ]);
    await this.#adopt(verdicts.find((one) => one?.kind === 'clone') ?? { kind: 'genuine' });
  }

  /** Resolves once this server may take part, which a clone never may. Rejects on abort. */
  async untilCleared(signal: AbortSignal): Promise<void> {
    while (this.#verdict.kind === 'unsure') {
      await pause(unsureMs, undefined, { signal });
      await this.#adopt(await this.#check());
    }
    if (this.state === 'excluded' && !signal.aborted) await once(signal, 'abort');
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
    if (this.state !== undefined) return;
    // The first check did not wait for slow members.
    await this.#stopIfClone(this.#askMembers(lookupTimeoutMs, signal), signal);
    for (;;) {
      await raftState.until(isLeftOut);
      await pause(leaderlessMs, undefined, { ref: false });
      if (signal.aborted) return;
      if (!isLeftOut(raft.consensus.latest)) continue;
      await this.#stopIfClone(this.#check(), signal);
      await this.#stopIfClone(this.#askMembers(lookupTimeoutMs, signal), signal);
    }
  }

  async #stopIfClone(check: Promise<CloneVerdict>, signal: AbortSignal): Promise<void> {
    // A file that cannot be read just now is no reason to stop a server.
    const verdict = await check.catch(() => undefined);
    if (verdict?.kind !== 'clone' || signal.aborted) return;
    await this.#adopt(verdict);
    throw new StartFailure(this.advice);
  }

  /** Checks whether this server's host name means another machine to the other members. */
  async #askMembers(connectTimeoutMs: number, stopping?: AbortSignal): Promise<CloneVerdict> {
    const { dial, identity } = this.#deps;
    const host = hostOf(identity.address);
    if (host === undefined || isIP(host) !== 0) return { kind: 'genuine' };
    const { recorded, self } = await this.#inquiry();
    // The list may lead to clones, so only a server that has recorded no members relies on it.
    const members =
      recorded.length > 0 ? recorded.map(({ address }) => address) : await this.#listed();
    const within = (ms: number) => anySignal([AbortSignal.timeout(ms), stopping ?? []].flat());
    const isClone = await hasNamesake(self, members, async (member) => {
      // A member that accepts connections gets more time, because it has to dial too.
      if (!(await isListening(member, within(connectTimeoutMs))))
        throw new Error(`${member} is down`);
      return memberReportVia(member, identity.id, within(connectTimeoutMs + askTimeoutMs), dial);
    });
    return isClone ? { kind: 'clone', original: identity.address } : { kind: 'genuine' };
  }

  async #listed(): Promise<readonly string[]> {
    const { config, identity } = this.#deps;
    const cluster = config.join ?? config.cluster;
    return (await listedServers({ address: identity.address, cluster })).entries;
  }

  async #check(): Promise<CloneVerdict> {
    const { dial } = this.#deps;
    const listed = await this.#listed();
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
    if (this.state === 'isolated') logger.warn({ because: this.advice }, 'this server is a clone');
    const { because } = this;
    if (because === undefined || because === before) return;
    logger.warn({ because }, 'this server stays out of its cluster');
    onWaiting?.(because);
  }
}
