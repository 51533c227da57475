import type { ClusterOverview, MemberOverview } from './cluster-overview.ts';

/** Whether a server can be restarted now, for example with a new version, while the cluster goes on. */
export type NextRestart = {
  readonly safe: boolean;
  /** The server to restart next. Undefined when no member answers. */
  readonly next: { readonly id: bigint; readonly address: string } | undefined;
  /** One sentence: what to restart now, or why not to restart anything yet. */
  readonly reason: string;
};

/** A member that lacks more entries than this still catches up. Under load a healthy one lacks some dozens. */
const MAX_LAG = 1000;

/** Decides which server is restarted next, and whether that stops nothing. */
export function nextRestart(overview: ClusterOverview): NextRestart {
  const { leader } = overview;
  const next = nextOf(overview);
  const named = next && { id: next.id, address: next.address };
  const obstacle = obstacleOf(overview, next);
  if (next === undefined || obstacle !== undefined) {
    return { safe: false, next: named, reason: obstacle ?? 'no member answers' };
  }
  const remarks = remarksOn(overview, next);
  const role = next.id === leader?.id ? 'the leader, which hands over when it stops' : next.role;
  return { safe: true, next: named, reason: `restart ${next.address} next (${role})${remarks}` };
}

/**
 * The servers with the newest version are done. Members that tell no version come after the other old ones. The leader is the last
 * one, so that leadership moves only once.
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
    ...members.filter(tellsNoVersion),
  ];
  const candidates = older.length > 0 ? older : known;
  return candidates.find(({ id }) => id !== leader?.id) ?? candidates[0];
}

/** The first release of dqlited answers as a C server does. */
function tellsNoVersion({ answers, version }: MemberOverview): boolean {
  return answers && !version;
}

/** What the operator should know besides the name of the next server. */
function remarksOn({ leader, members }: ClusterOverview, next: MemberOverview): string {
  if (members.every(({ version }) => version && version === next.version)) {
    return `, all servers run ${next.version}`;
  }
  const unchecked = members
    .filter(({ lag, role }) => lag === undefined && role === 'voter')
    .filter(({ id }) => id !== leader?.id && id !== next.id)
    .map(({ address }) => `; ${address} answers, but nobody tells whether it has the whole log`);
  const origin = tellsNoVersion(next) ? '; it runs the first release of dqlited, or C dqlite' : '';
  return origin + unchecked.join('');
}

/** Why no server should be restarted now. Undefined when nothing speaks against it. */
function obstacleOf(
  { advice, leader, members, survives }: ClusterOverview,
  next: MemberOverview | undefined,
): string | undefined {
  if (members.length === 0) return advice[0] ?? 'this server is not in a cluster';
  const silent = members.find(({ answers }) => !answers);
  if (silent !== undefined) return `${silent.address} does not answer: start it first`;
  if (leader === undefined) return 'no server leads: an election takes some seconds, so look again';
  for (const { address, cannotReach, lag, problem, role, id, version } of members) {
    if (problem !== undefined) return `${address} does not follow the log: ${problem}`;
    if (lag !== undefined && lag > MAX_LAG) {
      return `${address} still has to get ${lag} entries of the log: look again in a moment`;
    }
    // Under a leader of the first release, nobody can tell about the other members of that release.
    if (lag === undefined && role !== 'spare' && id !== leader.id && version) {
      return `the leader ${leader.address} does not say whether ${address} follows the log: look again, or let another server lead if it is a C server`;
    }
    if (cannotReach.length > 0) {
      return `${address} cannot reach ${cannotReach.join(', ')}: mend the network between them first`;
    }
  }
  if (next?.role === 'voter' && (survives ?? 0) < 1) {
    return `without ${next.address} no majority of the voters is left, so writes would wait for its return: three voters avoid that`;
  }
  return undefined;
}

/** Negative when `a` is older. */
function compareVersions(a: string, b: string): number {
  // "~" sorts after "-", so that 1.0.0-rc.1 is older than 1.0.0.
  return collator.compare(`${a}~`, `${b}~`);
}

const collator = new Intl.Collator('en', { numeric: true });
