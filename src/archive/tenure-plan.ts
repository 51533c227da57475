import type { Index, Instant } from '../base/ids.ts';
import { type Chain, emptyChain } from './chain.ts';
import { continuityOf } from './continuity.ts';
import {
  type ClockJump,
  firstTimeline,
  newTimelineName,
  numberOf,
  type TimelineName,
} from './names.ts';
import { Damage } from './packing.ts';
import type { Timeline, TimelineCause, TimelineEnd, TimelineStart } from './timeline.ts';
import type { ArchiveWriterDependencies } from './writer-dependencies.ts';
import type { Proof } from './writer-lease.ts';

/** Where a server writes. */
export interface TenurePlan {
  readonly timeline: Timeline;
  /** The last entry that the timeline has. */
  readonly after: { readonly index: Index; readonly timeMs: number };
  /** The chain up to that entry. Undefined: the timeline has format 1. */
  readonly chain: Chain | undefined;
  readonly lastJump: ClockJump | undefined;
  /** Why the timeline begins. Undefined: it exists. */
  readonly start: TimelineStart | undefined;
}

/** What the writers before have left in the lease. */
export interface Inheritance {
  readonly proof: Proof | undefined;
  /** The newest timeline that a writer has begun. */
  readonly begun: TimelineName | undefined;
}

/** The leader may take this long to apply an entry that another server has archived. */
const applyMs = 2000;
const nothing = { index: 0 as Index, timeMs: 0 };

/** Decides whether a server continues the newest timeline, or begins another one. */
export class TenurePlanner {
  readonly #deps: ArchiveWriterDependencies;
  /** Since when the log of the whole cluster is seen to end before the archive does. */
  #shorterSince: Instant | undefined;

  constructor(deps: ArchiveWriterDependencies) {
    this.#deps = deps;
  }

  /** Undefined: this server has to catch up first. */
  async plan({ begun, proof }: Inheritance): Promise<TenurePlan | undefined> {
    const { archive, startedAt, clock, wallClockMs } = this.#deps;
    const timeline = await archive.newestTimeline();
    const end = await timeline.end();
    const proven = proof?.timeline === timeline.name ? proof : undefined;
    const outcome = await this.#compare(timeline, end, proven?.index ?? 0).catch(ifDamaged);
    if (outcome === undefined) return undefined;
    // A timeline that another server has begun may still be published, and this server must then be on a newer one.
    const isOvertaken = begun !== undefined && begun > timeline.name;
    if (typeof outcome === 'object' && !isOvertaken) {
      const lastJump = (await timeline.jumps()).findLast(({ index }) => index <= end.index);
      return { timeline, after: end, chain: outcome.chain, lastJump, start: undefined };
    }
    const cause = typeof outcome === 'object' ? 'gap' : outcome;
    const isFirst = cause === 'first' && begun === undefined;
    const number = isFirst ? 1 : numberOf(isOvertaken ? begun : timeline.name) + 1;
    const beganMs = wallClockMs();
    const completeMs = proven?.completeMs ?? 0;
    // Another history is there since this server has started, or longer.
    const changedMs =
      cause === 'diverged' ? Math.floor(beganMs - (clock.now() - startedAt)) : end.timeMs;
    const start: TimelineStart = {
      cause,
      beganMs,
      currentFromMs: Math.max(completeMs, Math.min(beganMs, changedMs)),
      previous: { timeline: timeline.name, index: proven?.index ?? end.index, completeMs },
    };
    const name = newTimelineName(number);
    // No two timelines have the same chain, so none takes a piece of another one for its own.
    const chain = BigInt(`0x${name.replace('-', '')}`);
    return { timeline: archive.timeline(name), after: nothing, chain, lastJump: undefined, start };
  }

  /**
   * The chain with which this server continues the timeline, or why it cannot. Undefined: not known yet.
   * @param provenIndex the timeline had all entries up to this one
   */
  async #compare(
    timeline: Timeline,
    end: TimelineEnd,
    provenIndex: number,
  ): Promise<{ readonly chain: Chain | undefined } | TimelineCause | undefined> {
    const { membersKnowFormat, source } = this.#deps;
    const hasNext = (await source.read((end.index + 1) as Index, 0)).entries !== undefined;
    if (end.index === 0 && timeline.name === firstTimeline && !end.hasMore) {
      if (!(await membersKnowFormat())) return { chain: undefined };
      return hasNext ? { chain: emptyChain } : 'first';
    }
    const continuity = await continuityOf(timeline, end, source);
    if (continuity === 'behind') return (await this.#isShorter(end)) ? 'diverged' : undefined;
    this.#shorterSince = undefined;
    if (continuity === 'diverged') return continuity;
    const chain = await timeline.chainAt(end.index);
    if (chain === undefined && timeline.name === firstTimeline) {
      return (await membersKnowFormat()) ? 'upgrade' : { chain };
    }
    const isWhole = chain !== undefined && !end.hasMore && end.index >= provenIndex;
    return continuity === 'continues' && isWhole && hasNext ? { chain } : 'gap';
  }

  /** Whether the cluster has never committed the last entry of the archive. */
  async #isShorter(end: TimelineEnd): Promise<boolean> {
    const { clock, newestEntry, source } = this.#deps;
    const askedAt = clock.now();
    const answer = await newestEntry().catch(() => undefined);
    const { commitIndex, knownAt } = await source.read(0 as Index, 0);
    const isKnown = answer !== undefined || knownAt > askedAt - applyMs;
    if (!isKnown || Math.max(answer ?? 0, commitIndex) >= end.index) {
      this.#shorterSince = undefined;
      return false;
    }
    this.#shorterSince ??= askedAt;
    if (askedAt - this.#shorterSince < applyMs) return false;
    this.#shorterSince = undefined;
    return true;
  }
}

/** A timeline whose end cannot be read is not continued. */
function ifDamaged(error: unknown): TimelineCause {
  if (error instanceof Damage) return 'gap';
  throw error;
}
