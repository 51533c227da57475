import { compareVersions } from '../base/compare-versions.ts';
import type { ClusterOverview, MemberOverview } from './cluster-overview.ts';

/**
 * Whether a server can be restarted now, for example to upgrade it, without interrupting the
 * cluster.
 */
export type NextRestart = {
  readonly safe: boolean;
  /** The server to restart next. Undefined if no member responds, or none is to be restarted. */
  readonly next: { readonly id: bigint; readonly address: string } | undefined;
  /** A sentence that says what to restart now, or why nothing should be restarted yet. */
  readonly reason: string;
};

/**
 * A member that is missing more entries than this is still catching up. Under load, a healthy
 * member lags by a few dozen.
 */
const maxLag = 1000;

/** The only earlier release that can share a cluster with this one. */
export const previousRelease = '0.9.0';

/**
 * Picks the next server in a rolling restart, and decides whether it is safe to restart it now.
 * @param to the version that all servers are to run, which may be older than theirs
 * @param installed the version of the program that is asking
 */
export function nextRestart(
  overview: ClusterOverview,
  to?: string,
  installed?: string,
): NextRestart {
  const advice = adviceIfReleaseIsSkipped(overview, to);
  if (advice !== undefined) return { safe: false, next: undefined, reason: advice };
  if (to === undefined)
    return finished(overview, installed) ?? restartOf(overview, nextOf(overview));
  const { leader, members } = overview;
  const others = members.filter(({ answers, version }) => answers && version !== to);
  const next = others.find(({ id }) => id !== leader?.id) ?? others[0];
  if (next === undefined) {
    const obstacle = obstacleOf(overview, undefined);
    return { safe: obstacle === undefined, next, reason: obstacle ?? `all servers run ${to}` };
  }
  return restartOf(overview, next, to);
}

/** Returns the advice for an upgrade or downgrade that would skip the previous release. */
function adviceIfReleaseIsSkipped(
  { members }: ClusterOverview,
  to: string | undefined,
): string | undefined {
  const isTooOld = (version: string | undefined): boolean =>
    Boolean(version) && compareVersions(version ?? '', previousRelease) < 0;
  if (isTooOld(to)) {
    return `a rolling downgrade reaches only ${previousRelease}: go there first, and then use that release's upgrade-check`;
  }
  const old = members.find(({ version }) => isTooOld(version));
  if (old === undefined || to === previousRelease) return undefined;
  return `${old.address} runs ${old.version}, and a rolling upgrade works only from ${previousRelease}: first upgrade all servers to that release, with --to ${previousRelease}`;
}

/**
 * Returns the verdict for a sound cluster in which every server runs the installed version. That is
 * the state both after an upgrade and before the next, so it also says where to begin one.
 */
function finished(
  overview: ClusterOverview,
  installed: string | undefined,
): NextRestart | undefined {
  const { members } = overview;
  const isCurrent =
    installed !== undefined && members.every(({ version }) => version === installed);
  if (!isCurrent || obstacleOf(overview, undefined) !== undefined) return undefined;
  const done = `all servers run ${installed}, so none is left to upgrade`;
  const { next, safe } = restartOf(overview, nextOf(overview));
  if (safe)
    return { safe, next, reason: `${done}; a later upgrade can begin with ${next?.address}` };
  if (members.filter(({ role }) => role === 'voter').length >= 3) return undefined;
  const reason = `${done}; with fewer than three voters, writes wait whenever one is stopped`;
  return { safe: true, next: undefined, reason };
}

function restartOf(
  overview: ClusterOverview,
  next: MemberOverview | undefined,
  to?: string,
): NextRestart {
  const { leader } = overview;
  const named = next && { id: next.id, address: next.address };
  const obstacle = obstacleOf(overview, next);
  if (next === undefined || obstacle !== undefined) {
    return { safe: false, next: named, reason: obstacle ?? 'no member is responding' };
  }
  const remarks = remarksOn(overview, next);
  const role =
    next.id === leader?.id ? 'the leader, which transfers leadership when it stops' : next.role;
  const how = to === undefined ? 'next' : `next, with ${to}`;
  return { safe: true, next: named, reason: `restart ${next.address} ${how} (${role})${remarks}` };
}

/**
 * Picks the next server to restart. Outdated servers come first, followed by those that report no
 * version. Servers on the newest version are considered only if there are no others. The leader
 * goes last, so that leadership moves only once.
 */
function nextOf({ leader, members }: ClusterOverview): MemberOverview | undefined {
  const known = members.filter(({ version }) => version);
  const newest =
    known
      .map(({ version = '' }) => version)
      .sort(compareVersions)
      .at(-1) ?? '';
  const older = [
    ...known.filter(({ version = '' }) => compareVersions(version, newest) < 0),
    ...members.filter(reportsNoVersion),
  ];
  const candidates = older.length > 0 ? older : known;
  return candidates.find(({ id }) => id !== leader?.id) ?? candidates[0];
}

/** Returns true if a member responds but reports no version, as C dqlite does. */
function reportsNoVersion({ answers, version }: MemberOverview): boolean {
  return answers && !version;
}

/** Returns caveats to print after the name of the next server. */
function remarksOn({ leader, members }: ClusterOverview, next: MemberOverview): string {
  if (members.every(({ version }) => version && version === next.version)) {
    return `, all servers run ${next.version}`;
  }
  const unchecked = members
    .filter(({ lag, role }) => lag === undefined && role === 'voter')
    .filter(({ id }) => id !== leader?.id && id !== next.id)
    .map(
      ({ address }) => `; ${address} is reachable, but it is unknown whether it has the whole log`,
    );
  const origin = reportsNoVersion(next) ? '; it reports no version, like C dqlite' : '';
  return origin + unchecked.join('');
}

/** Returns the reason why no server should be restarted now, or undefined if there is none. */
function obstacleOf(
  { advice, leader, members, survives }: ClusterOverview,
  next: MemberOverview | undefined,
): string | undefined {
  if (members.length === 0) return advice[0] ?? 'this server is not in a cluster';
  const silent = members.find(({ answers }) => !answers);
  if (silent !== undefined)
    return `${silent.address} is not responding: start it first, or check the network if it is running`;
  if (leader === undefined)
    return 'there is no leader: an election takes a few seconds, so check again';
  for (const { address, cannotReach, lag, problem, role, id, version } of members) {
    if (problem !== undefined) return `${address} does not follow the log: ${problem}`;
    if (lag !== undefined && lag > maxLag) {
      return `${address} is still ${lag} log entries behind: check again in a moment`;
    }
    // An unknown lag normally blocks the restart. C servers are exempt, because nobody reports
    // their lag if the leader is one too.
    if (lag === undefined && role !== 'spare' && id !== leader.id && version) {
      return `the leader ${leader.address} does not say whether ${address} follows the log: check again, or transfer leadership if it is a C server`;
    }
    if (cannotReach.length > 0) {
      return `${address} cannot reach ${cannotReach.join(', ')}: fix the network between them first`;
    }
  }
  if (next?.role === 'voter' && (survives ?? 0) < 1) {
    return `without ${next.address} there is no quorum, so writes would wait for its return: three voters avoid that`;
  }
  return undefined;
}
