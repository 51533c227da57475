import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { isIP } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { ClientError, type Dial } from '../../../packages/client/src/internal.ts';
import { memberReportVia, membersKnownBy, reportOf } from '../../admin/cluster.ts';
import { listedServers } from '../../admin/listed-servers.ts';
import { isListening } from '../../admin/listening.ts';
import { hostOf } from '../../base/address.ts';
import { errorTable } from '../../base/error-table.ts';
import type { Logger } from '../../base/logger.ts';
import { anySignal } from '../../base/signals.ts';
import type { CloneState } from '../../gateway/ports/cluster-view.ts';
import type { Report } from '../../protocol/report.ts';
import { StartFailure } from '../../runtime/process/start-failure.ts';
import type { Config } from '../../settings/config.ts';
import type { Identity } from '../../storage/directory/app-files.ts';
import { cloneAdvice, markClone, readOriginal } from '../../storage/directory/clone-marker.ts';
import type { DataDirectory } from '../../storage/directory/directory.ts';
import type { Disk } from '../../storage/disk/disk.ts';
import type { RaftThread } from '../raft-thread/raft-thread.ts';
import { type CloneVerdict, cloneVerdict, type Sighting } from './clone-verdict.ts';
import { skipTerms } from './lost-state.ts';
import { isLeftOut, type MilestoneTracker } from './milestone-tracker.ts';
import type { RaftStateTracker } from './raft-state-tracker.ts';

const askTimeoutMs = 2000;
/** Names get extra time to resolve, so that slow DNS does not hide the original. */
const lookupTimeoutMs = 12_000;
/** A start waits this long for a silent member, or for a public address that it cannot reach. */
const startTimeoutMs = 500;
/** The pause between checks while a server waits. */
const unsureMs = 500;
/** Servers that have moved together wait this long for each other while their cluster is running. */
const companionsMs = 10_000;
/** The pause between checks while a running server has no leader. Most elections are shorter. */
const leaderlessMs = 3000;

export interface CloneGuardDependencies {
  readonly config: Config;
  readonly identity: Identity;
  readonly directory: DataDirectory;
  readonly disk: Disk;
  readonly dial: Dial;
  readonly raft: Pick<RaftThread, 'consensus' | 'status'>;
  readonly milestones: MilestoneTracker;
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
  /** The time at which a doubt that `expires` stops counting. */
  #doubtEndsAt: number | undefined;

  constructor(deps: CloneGuardDependencies) {
    this.#deps = deps;
  }

  /** The reason why this server stays out of its cluster, or undefined if it may take part. */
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
    return cloneAdvice(this.#deps.directory.path, this.#verdict.original, this.#isOnlyMember);
  }

  /** The facts that other servers need for their own checks. */
  get report(): Pick<Report, 'isClone' | 'run'> {
    return { run: this.#run, ...(this.#verdict.kind === 'clone' && { isClone: true }) };
  }

  /** Makes the first check. A server that binds its recorded IP address asks nobody. */
  async checkAtStart(): Promise<void> {
    const { config, directory, identity, milestones } = this.#deps;
    const recorded = (await directory.cluster()) ?? [];
    this.#isOnlyMember = recorded.length === 1 && recorded[0]?.id === identity.id;
    const original = await readOriginal(directory.path);
    if (original !== undefined) return this.#adopt({ kind: 'clone', original });
    await milestones.load((await this.#formerAddress()) !== undefined);
    const isMoving = (await this.#formerAddress()) !== undefined;
    const isNamed = isIP(hostOf(identity.address) ?? '::') === 0;
    if (!isMoving && !isNamed && config.listen === undefined) return;
    const verdict = await this.#check(isMoving ? askTimeoutMs : startTimeoutMs);
    // No member can have reached this server, which is not listening yet, so a doubt is no news.
    if (verdict.kind === 'unsure')
      this.#verdict = { ...verdict, because: 'it is asking the members' };
    else await this.#adopt(verdict);
  }

  /** Resolves once this server may take part, which a clone never may. Rejects on abort. */
  async untilCleared(signal: AbortSignal): Promise<void> {
    for (let pauseMs = 0; this.#verdict.kind === 'unsure'; pauseMs = unsureMs) {
      await pause(pauseMs, undefined, { signal });
      await this.#adopt(await this.#check(askTimeoutMs, signal));
    }
    if (this.state === 'excluded' && !signal.aborted) await once(signal, 'abort');
    signal.throwIfAborted();
  }

  /**
   * Repeats the check whenever no leader contacts this server, since the members with evidence may
   * have been down or slow at first.
   * @throws StartFailure if this server turns out to be a clone
   */
  async watch(signal: AbortSignal): Promise<void> {
    const { identity, raft, raftState } = this.#deps;
    if (this.state !== undefined) return;
    for (let isDue = !this.#isOnlyMember; !signal.aborted; ) {
      // A file that cannot be read just now is no reason to stop a server.
      const verdict = isDue && (await this.#check(lookupTimeoutMs, signal).catch(() => undefined));
      if (verdict && verdict.kind === 'clone') {
        await this.#adopt(verdict);
        throw new StartFailure(this.advice);
      }
      await raftState.until((transition) => isLeftOut(transition, identity.id));
      await pause(leaderlessMs, undefined, { ref: false });
      isDue = isLeftOut(raft.consensus.latest, identity.id);
    }
  }

  /** Returns the previous address, if this server has yet to announce its new one. */
  async #formerAddress(): Promise<string | undefined> {
    const { directory, identity, milestones } = this.#deps;
    if (!(await directory.joining())) return undefined;
    const recorded = (await directory.cluster())?.find(({ id }) => id === identity.id);
    const address = (milestones.own ?? recorded)?.address;
    return address === identity.address ? undefined : address;
  }

  async #check(connectTimeoutMs: number, stopping?: AbortSignal): Promise<CloneVerdict> {
    const { config, dial, directory, identity, milestones, raft } = this.#deps;
    const { address, id } = identity;
    const within = (ms: number) => anySignal([AbortSignal.timeout(ms), stopping ?? []].flat());
    const recorded = (await directory.cluster()) ?? [];
    const members = recorded.filter((member) => member.id !== id);
    const former = await this.#formerAddress();
    const formerHost = former && hostOf(former);
    if (formerHost)
      await dial.resolver?.resolve(formerHost, within(lookupTimeoutMs)).catch(() => {});
    // The list may lead to clones, whose word must not count against a server that stayed in place.
    const needsList =
      former !== undefined || (recorded.length === 0 && milestones.own !== undefined);
    const list = needsList ? (config.join ?? config.cluster) : [];
    const { entries } = await listedServers({ address, cluster: list });
    const listed = entries.filter((entry) => entry !== address);
    const own = [config.listen === undefined ? [] : address, former ?? []].flat();
    const sightings = new Map<string, Sighting>();
    const addresses = new Set([...own, ...members.map((member) => member.address), ...listed]);
    await Promise.all(
      [...addresses].map(async (at) => {
        if (!(await isListening(at, within(connectTimeoutMs)).catch(() => false))) return;
        // A member that accepts connections gets more time, because it has to dial too.
        const found = await this.#look(at, within(connectTimeoutMs + askTimeoutMs));
        if (found !== undefined) sightings.set(at, found);
      }),
    );
    stopping?.throwIfAborted();
    const cluster = (await directory.founding())?.cluster;
    const self = { address, id, cluster, run: this.#run, arrival: milestones.report.arrival };
    const wasDialed = this.#verdict.kind === 'unsure' && (await raft.status()).wasDialed;
    const { hasNewHost } = milestones;
    const isOverdue = performance.now() >= (this.#doubtEndsAt ?? Number.POSITIVE_INFINITY);
    const evidence = { self, members, former, listed, sightings, hasNewHost, wasDialed, isOverdue };
    return cloneVerdict(evidence);
  }

  async #look(address: string, signal: AbortSignal): Promise<Sighting | undefined> {
    const { dial, identity } = this.#deps;
    const report = await reportOf(address, undefined, signal, dial).catch(() => undefined);
    if (report === undefined) {
      const members = await membersKnownBy(address, signal, dial).catch(() => undefined);
      return members !== undefined || signal.aborted ? { isStalled: !members } : undefined;
    }
    const reaches = await memberReportVia(address, identity.id, signal, dial).catch((error) => {
      const { message } = errorTable.memberUnreachable;
      const hasFailed = error instanceof ClientError && error.message.includes(message);
      return hasFailed || signal.aborted ? ('nobody' as const) : undefined;
    });
    return { report, reaches };
  }

  async #adopt(verdict: CloneVerdict): Promise<void> {
    const { directory, disk, logger, onWaiting } = this.#deps;
    if (verdict.kind === 'clone') await markClone(directory.path, verdict.original);
    if (verdict.kind === 'genuine' && verdict.isLeaderless) await skipTerms(directory, disk);
    if (verdict.kind === 'unsure' && verdict.expires)
      this.#doubtEndsAt ??= performance.now() + companionsMs;
    const before = this.because;
    this.#verdict = verdict;
    if (this.state === 'isolated') logger.warn({ because: this.advice }, 'this server is a clone');
    if (verdict.kind === 'genuine' && verdict.unheard?.length) {
      logger.warn(
        { unheard: verdict.unheard },
        'moving to a new address without a check by every member: if this is an outdated copy, acknowledged writes may be lost (see --moves)',
      );
    }
    const { because } = this;
    if (because === undefined || because === before) return;
    logger.warn({ because }, 'this server stays out of its cluster');
    onWaiting?.(because);
  }
}
