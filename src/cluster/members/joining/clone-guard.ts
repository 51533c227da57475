import { isIP } from 'node:net';
import { hostOf } from '../../../base/address.ts';
import type { Clock } from '../../../base/clock.ts';
import type { Logger } from '../../../base/logger.ts';
import { sleep } from '../../../base/sleep.ts';
import type { CloneState } from '../../../gateway/ports/cluster-view.ts';
import type { Report } from '../../../protocol/report.ts';
import type { Transition } from '../../../raft/events.ts';
import { StartFailure } from '../../../runtime/process/start-failure.ts';
import type { Identity } from '../../../storage/directory/app-files.ts';
import { cloneAdvice } from '../../../storage/directory/clone-marker.ts';
import type { DataDirectory } from '../../../storage/directory/directory.ts';
import type { RaftThread } from '../../raft-thread/raft-thread.ts';
import type { RaftStateTracker } from '../view/raft-state-tracker.ts';
import { type CloneVerdict, cloneVerdict, type Sighting } from './clone-verdict.ts';

export const askTimeoutMs = 2000;
/** Names get extra time to resolve, so that slow DNS does not hide the original. */
export const lookupTimeoutMs = 12_000;
/** A start waits this long for a silent member, or for a public address that it cannot reach. */
const startTimeoutMs = 500;
/** The pause between checks while a server waits. */
const unsureMs = 500;
/** Servers that have moved together wait this long for each other while their cluster is running. */
const companionsMs = 10_000;
/** The pause between checks while a running server has no leader. Most elections are shorter. */
export const leaderlessMs = 3000;

/** A guard's view of the other servers. No method rejects for a server that cannot be reached. */
export interface Lookout {
  /** Gives the name in an address time to resolve. */
  resolve(address: string, stopping?: AbortSignal): Promise<void>;
  /** Returns the addresses in --cluster or --join. */
  listed(): Promise<readonly string[]>;
  look(address: string, connectMs: number, stopping?: AbortSignal): Promise<Sighting | undefined>;
}

export interface CloneGuardDependencies {
  readonly identity: Identity;
  /** Identifies this process. */
  readonly run: string;
  /** Whether this server listens on another address than its own (--listen). */
  readonly listensElsewhere: boolean;
  /** Whether a new address needs no check, because this server could harm nobody as a copy. */
  readonly movesFreely: boolean;
  readonly directory: Pick<DataDirectory, 'cluster' | 'founding' | 'joining' | 'path'>;
  /** The durable note of the address at which this clone's original was seen. */
  readonly marker: { read(): Promise<string | undefined>; write(original: string): Promise<void> };
  readonly lookout: Lookout;
  readonly raft: Pick<RaftThread, 'consensus' | 'recall' | 'status'>;
  readonly raftState: Pick<RaftStateTracker, 'until'>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly onWaiting: ((because: string) => void) | undefined;
}

/**
 * Keeps a clone away from its original. Raft must not start while `because` is set. Without Raft, a
 * server knows neither members nor a leader, so it has nobody to forward to or to name to clients.
 */
export class CloneGuard {
  readonly #deps: CloneGuardDependencies;
  #verdict: CloneVerdict = { kind: 'genuine' };
  #isOnlyMember = false;
  /** The time at which an uncertainty that `expires` stops counting. */
  #uncertaintyEndsAt: number | undefined;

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
    return { run: this.#deps.run, ...(this.#verdict.kind === 'clone' && { isClone: true }) };
  }

  /**
   * Makes the first check, once the log is loaded. A server that binds its recorded IP address asks
   * nobody.
   */
  async checkAtStart(): Promise<void> {
    const { directory, identity, listensElsewhere, marker } = this.#deps;
    const recorded = (await directory.cluster()) ?? [];
    this.#isOnlyMember = recorded.length === 1 && recorded[0]?.id === identity.id;
    const original = await marker.read();
    if (original !== undefined) return this.#adopt({ kind: 'clone', original });
    const isMoving = (await this.#formerAddress()) !== undefined;
    const isNamed = isIP(hostOf(identity.address) ?? '::') === 0;
    if (!isMoving && !isNamed && !listensElsewhere) return;
    const verdict = await this.#check(isMoving ? askTimeoutMs : startTimeoutMs);
    // No member can have reached this server, which is not listening yet, so uncertainty is no news.
    if (verdict.kind === 'unsure')
      this.#verdict = { ...verdict, because: 'it is asking the members' };
    else await this.#adopt(verdict);
  }

  /** Resolves once this server may take part, which a clone never may. Rejects on abort. */
  async untilCleared(signal: AbortSignal): Promise<void> {
    for (let pauseMs = 0; this.because !== undefined && !signal.aborted; pauseMs = unsureMs) {
      await sleep(this.#deps.clock, this.#verdict.kind === 'unsure' ? pauseMs : Infinity, signal);
      if (!signal.aborted) await this.#adopt(await this.#check(askTimeoutMs, signal));
    }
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
      await sleep(this.#deps.clock, leaderlessMs, signal);
      isDue = isLeftOut(raft.consensus.latest, identity.id);
    }
  }

  /** Repeats the check, and returns whether it has found nothing against this server. */
  async isGenuine(signal: AbortSignal): Promise<boolean> {
    const verdict = await this.#check(lookupTimeoutMs, signal).catch(() => undefined);
    return verdict?.kind === 'genuine';
  }

  /** Returns the previous address, if this server has yet to announce its new one. */
  async #formerAddress(): Promise<string | undefined> {
    const { directory, identity, movesFreely } = this.#deps;
    if (movesFreely || !(await directory.joining())) return undefined;
    const address = (await directory.cluster())?.find(({ id }) => id === identity.id)?.address;
    return address === identity.address ? undefined : address;
  }

  async #check(connectTimeoutMs: number, stopping?: AbortSignal): Promise<CloneVerdict> {
    const { clock, directory, identity, listensElsewhere, lookout, raft, run } = this.#deps;
    const { address, id } = identity;
    const members = ((await directory.cluster()) ?? []).filter((member) => member.id !== id);
    const former = await this.#formerAddress();
    if (former !== undefined) await lookout.resolve(former, stopping);
    // The list may lead to clones, whose word must not count against a server that stayed in place.
    const list = former === undefined ? [] : await lookout.listed();
    const listed = list.filter((entry) => entry !== address);
    const own = [listensElsewhere ? address : [], former ?? []].flat();
    const sightings = new Map<string, Sighting>();
    const addresses = new Set([...own, ...members.map((member) => member.address), ...listed]);
    await Promise.all(
      [...addresses].map(async (at) => {
        const found = await lookout.look(at, connectTimeoutMs, stopping);
        if (found !== undefined) sightings.set(at, found);
      }),
    );
    stopping?.throwIfAborted();
    const cluster = (await directory.founding())?.cluster;
    const { hasNewHost, rules, ...status } = await raft.status();
    const self = { address, id, cluster, run, lineage: rules?.lineage };
    const wasDialed = this.#verdict.kind === 'unsure' && status.wasDialed;
    const isOverdue = clock.now() >= (this.#uncertaintyEndsAt ?? Number.POSITIVE_INFINITY);
    const evidence = { self, members, former, listed, sightings, hasNewHost, wasDialed, isOverdue };
    const verdict = cloneVerdict(evidence);
    // A member refuses the move of an outdated directory, and so cannot tell it by a connection.
    for (const { report } of former && verdict.kind === 'genuine' ? sightings.values() : []) {
      const seen = report?.cluster === cluster ? report?.milestones?.[String(id)] : undefined;
      if (seen !== undefined && report?.id !== id) raft.recall(seen);
    }
    return verdict;
  }

  async #adopt(verdict: CloneVerdict): Promise<void> {
    const { clock, logger, marker, onWaiting } = this.#deps;
    if (verdict.kind === 'clone') await marker.write(verdict.original);
    if (verdict.kind === 'unsure' && verdict.expires)
      this.#uncertaintyEndsAt ??= clock.now() + companionsMs;
    const before = this.because;
    this.#verdict = verdict;
    if (this.state === 'isolated') logger.warn({ because: this.advice }, 'this server is a clone');
    if (verdict.kind === 'genuine' && verdict.unheard?.length) {
      logger.warn(
        { unheard: verdict.unheard },
        'moving to a new address without a check by every member: if this is an outdated copy, acknowledged writes may be lost',
      );
    }
    const { because } = this;
    if (because === undefined || because === before) return;
    logger.warn({ because }, 'this server stays out of its cluster');
    onWaiting?.(because);
  }
}

/** Returns whether a leader should be contacting the server `self`, but none is. */
export function isLeftOut({ configuration, leader }: Transition, self: bigint): boolean {
  return (
    leader === undefined &&
    configuration.servers.some(({ id, role }) => id === self && role !== 'spare')
  );
}
