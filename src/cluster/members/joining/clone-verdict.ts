import { isOutdated } from '../../../protocol/milestones.ts';
import type { Report, ServerName } from '../../../protocol/report.ts';

/** The responses of a process that accepts connections. */
export interface Sighting {
  /** Undefined for a C server, and for a process that does not respond. */
  readonly report?: Report | undefined;
  readonly isStalled?: boolean | undefined;
  /** The server that this process reaches under the asking server's id, if it can look. */
  readonly reaches?: Report | 'nobody' | undefined;
}

/** The facts from which a server decides whether it is a clone. */
export interface CloneEvidence {
  readonly self: Pick<Report, 'address' | 'cluster' | 'id' | 'lineage' | 'run'>;
  /** The other members, according to the data directory. */
  readonly members: readonly (ServerName & { readonly role: string })[];
  /** The previous address, until the members have accepted the new one. */
  readonly former: string | undefined;
  /** The other addresses in --cluster or --join. */
  readonly listed: readonly string[];
  /** The processes at all those addresses. */
  readonly sightings: ReadonlyMap<string, Sighting>;
  /** Whether the directory was last used on what may be another machine. */
  readonly hasNewHost: boolean;
  /** Whether a member has opened a Raft connection to this process. */
  readonly wasDialed: boolean;
  /** Whether the time for an uncertainty that `expires` is up. */
  readonly isOverdue: boolean;
}

/** Whether a server may take part in its cluster. `unsure` means that it must check again. */
export type CloneVerdict =
  | {
      readonly kind: 'genuine';
      /** For a move: the members whose milestones are missing from the evidence. */
      readonly unheard?: readonly string[];
    }
  | { readonly kind: 'clone'; readonly original: string }
  | { readonly kind: 'unsure'; readonly because: string; readonly expires?: true };

/**
 * A server is a clone if its id has carried on elsewhere: in a process that is still running, or in
 * a cluster that this server was not told to join. A server in a new place waits until it has heard
 * from somebody who could know.
 */
export function cloneVerdict(given: CloneEvidence): CloneVerdict {
  const relevant = [...given.sightings].filter(
    ([, { report }]) => !report || isPeer(given, report),
  );
  const evidence = { ...given, sightings: new Map(relevant) };
  const original = runningTwin(evidence) ?? rememberedTwin(evidence);
  if (original !== undefined) return { kind: 'clone', original };
  const { former } = evidence;
  const uncertainty =
    former === undefined ? uncertaintyAboutHost(evidence) : uncertaintyAboutMove(evidence, former);
  if (uncertainty && !(uncertainty.expires && given.isOverdue))
    return { kind: 'unsure', ...uncertainty };
  if (former === undefined) return { kind: 'genuine' };
  const reports = relevant.flatMap(([, { report }]) => report ?? []);
  const unheard = given.members
    .filter(({ id }) => !reports.some((report) => report.id === id && report.milestones))
    .map(({ address }) => address);
  return { kind: 'genuine', unheard };
}

type Uncertainty = Omit<Extract<CloneVerdict, { kind: 'unsure' }>, 'kind'>;

const advice = 'If it is a clone, stop it and run `dqlited recover --new-archive`';

/** Returns whether the report is from another process that may belong to the same cluster. */
function isPeer({ self }: CloneEvidence, { cluster, run, state }: Report): boolean {
  const isForeign = cluster !== undefined && cluster !== (self.cluster ?? cluster);
  return run !== self.run && state === 'member' && !isForeign;
}

/** Of two processes with one id, the original is the one at the address that the members have. */
function runningTwin(evidence: CloneEvidence): string | undefined {
  const { former, self, sightings } = evidence;
  const isTwin = (report: Sighting['reaches']): report is Report =>
    typeof report === 'object' &&
    report.id === self.id &&
    report.cluster === self.cluster &&
    isPeer(evidence, report) &&
    report.isClone !== true;
  // A clone may resolve its original's name to itself, so that only the members see the original.
  const hasNamesake = [...sightings.values()].some(
    ({ reaches }) => isTwin(reaches) && reaches.address === self.address,
  );
  if (hasNamesake) return self.address;
  return [self.address, former].find((at) => at && isTwin(sightings.get(at)?.report));
}

/**
 * An outdated directory normally awaits admission. It stays out if the members still run where it
 * left them, and know its id from another address, unless it is moving there with their addresses in
 * its list. It is then a staging copy, or an original that a copy has displaced.
 */
function rememberedTwin(evidence: CloneEvidence): string | undefined {
  const { former, members, self, sightings } = evidence;
  if (former !== undefined && listsMember(evidence)) return undefined;
  return members
    .map(({ address, id }) => {
      const report = sightings.get(address)?.report;
      return report?.id === id && !report.isClone
        ? report.milestones?.[String(self.id)]
        : undefined;
    })
    .find((seen) => seen?.address !== self.address && isOutdated(self.lineage, seen))?.address;
}

/** Returns whether --cluster or --join leads to an address that the directory has for a member. */
function listsMember({ listed, members, sightings }: CloneEvidence): boolean {
  const names = listed.map((entry) => sightings.get(entry)?.report?.address ?? entry);
  return members.some(({ address }) => names.includes(address));
}

/** An address belongs to the process that the members reach there. */
function uncertaintyAboutHost(evidence: CloneEvidence): Uncertainty | undefined {
  const { hasNewHost, self, sightings, wasDialed } = evidence;
  const found = [...sightings.values()].flatMap(({ reaches }) => reaches ?? []);
  const isReached = wasDialed || found.some((one) => one !== 'nobody' && one.run === self.run);
  if (!hasNewHost || isReached || found.length === 0) return undefined;
  return {
    because: `its IP address has changed, and the members do not reach it at ${self.address}. If this server has moved, make that address lead here. ${advice}`,
  };
}

function uncertaintyAboutMove(evidence: CloneEvidence, former: string): Uncertainty | undefined {
  const { listed, members, sightings, wasDialed } = evidence;
  const there = sightings.get(former);
  if (there !== undefined && there.report === undefined) {
    const what = there.isStalled ? 'not responding' : 'does not give its ID';
    return {
      because: `server ID already in use: a process at ${former} is listening but ${what}: stop it first`,
    };
  }
  const isHeard = wasDialed || [...sightings.values()].some(({ isStalled }) => !isStalled);
  if (!isHeard && members.some(({ role }) => role === 'voter')) {
    return {
      because: `it has a new address, and no other member responds. If this server has moved, start the others. ${advice}`,
    };
  }
  // Servers that list only each other were moved or copied together, so they share one verdict.
  if (listsMember(evidence)) return undefined;
  const clone = listed.find((entry) => sightings.get(entry)?.report?.isClone);
  if (clone !== undefined) {
    return {
      because: `it has a new address, and lists ${clone}, which is a clone. If this server has moved, stop that one. ${advice}`,
    };
  }
  const silent = listed.filter((entry) => !sightings.has(entry));
  if (silent.length === 0 || !members.some(({ address }) => sightings.has(address)))
    return undefined;
  return {
    because: `it has a new address, and gives ${silent.join(', ')} a moment to start. ${advice}`,
    expires: true,
  };
}
