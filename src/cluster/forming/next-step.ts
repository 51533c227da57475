import type { Role, Server } from '../../protocol/log.ts';
import type { Founding, Report, ServerName } from '../../protocol/report.ts';
import type { Sighting } from '../../wire/queries/listed-servers.ts';

/** The settings that govern how a cluster is bootstrapped. */
export interface FoundingRules {
  /** The minimum number of servers in a new cluster. */
  readonly atLeast: number;
  /** The target numbers of voters and standbys. */
  readonly voters: number;
  readonly standbys: number;
}

/** What an empty server should do next. */
export type Step =
  /** Retry later. `because` is shown to the operator. */
  | { readonly kind: 'wait'; readonly because: string }
  /** Propose a new cluster with these members to the other servers. */
  | { readonly kind: 'propose'; readonly founders: readonly Server[] }
  /**
   * Finish bootstrapping as a founding member of a cluster that the other founders have already
   * created.
   */
  | { readonly kind: 'found'; readonly founding: Founding }
  /** Join a running cluster. */
  | {
      readonly kind: 'join';
      readonly cluster: string | undefined;
      readonly archive?: string;
      readonly leader: ServerName;
    };

/**
 * Decides what an empty server should do, based on the reports of all servers in --cluster. The
 * first matching rule wins:
 *
 * 1. If any server already belongs to a cluster, never bootstrap another. Join that cluster if it
 *    has a leader. Otherwise, complete this server's part of the founding if it is one of the
 *    founders, or else wait for a leader.
 * 2. If any server does not respond, wait, because it may have data. --new-cluster allows such
 *    servers to be left out.
 * 3. If all servers are empty and have the same list, the one with the lowest id proposes the
 *    founding, and the others wait for it.
 */
export function nextStep(self: Report, sightings: readonly Sighting[], rules: FoundingRules): Step {
  const reports = distinct([self, ...sightings.flatMap(({ report }) => report ?? [])]);
  const members = reports.filter(({ state }) => state === 'member');
  return members.length > 0
    ? stepIntoCluster(self, members)
    : stepToFounding(self, reports, sightings, rules);
}

function stepIntoCluster(self: Report, members: readonly Report[]): Step {
  const clusters = [...new Set(members.flatMap(({ cluster }) => cluster ?? []))];
  if (clusters.length > 1) {
    return wait(
      `the servers in --cluster belong to different clusters: ${members.map(({ address, cluster }) => `${address} to ${cluster}`).join(', ')}`,
    );
  }
  const [cluster] = clusters;
  const leader = members.find((member) => member.leader !== undefined)?.leader;
  const [archive] = members.flatMap(({ founding }) => founding?.archive ?? []);
  if (leader !== undefined) return { kind: 'join', cluster, leader, ...(archive && { archive }) };
  const founding = members.find((member) => member.founding !== undefined)?.founding;
  if (founding?.founders.some(({ id }) => id === self.id)) return { kind: 'found', founding };
  const named = cluster === undefined ? 'the cluster' : `cluster ${cluster}`;
  return wait(
    `${named} has no leader: start more of its servers, or run \`dqlited status\` on one that has its data`,
  );
}

function stepToFounding(
  self: Report,
  reports: readonly Report[],
  sightings: readonly Sighting[],
  { atLeast, standbys, voters }: FoundingRules,
): Step {
  const silent = sightings.filter(({ report }) => report === undefined).map(({ entry }) => entry);
  const mayLeaveOut = reports.filter(({ newCluster }) => newCluster === true);
  if (silent.length > 0 && mayLeaveOut.length === 0) {
    return wait(`a new cluster needs all of its servers: ${silent.join(', ')} must respond first`);
  }
  if (!sightings.some(({ report }) => report?.id === self.id)) {
    return wait(
      `--cluster does not name this server, ${self.address}: name it, and give all servers the same list`,
    );
  }
  const other = reports.find(({ list }) => !sameList(list, self.list));
  if (other !== undefined) {
    return wait(
      `${other.address} has a different --cluster, ${other.list?.join(',') ?? 'none'}: give all servers the same list`,
    );
  }
  const twin = reports.find((a) => reports.some((b) => a !== b && a.address === b.address));
  if (twin !== undefined) {
    return wait(`several servers have the address ${twin.address}: give each its own --address`);
  }
  if (reports.length < atLeast && mayLeaveOut.length === 0) {
    return wait(
      `--cluster names ${reports.length} servers so far, and a new cluster needs ${atLeast}`,
    );
  }
  if (reports.every(({ isWitness }) => isWitness)) {
    return wait('all servers in --cluster are witnesses: start at least one without --witness');
  }
  const busy = reports.find(({ state }) => state === 'founding');
  if (busy !== undefined) return wait(`${busy.address} is founding a cluster`);
  const [first] = silent.length > 0 ? mayLeaveOut : reports;
  if (first?.id !== self.id) return wait(`${first?.address} is about to bootstrap the cluster`);
  // Order the witnesses (servers that replicate the log but serve no clients) last, so that a
  // witness becomes a voter only if there are not enough other servers.
  const ordered = reports.toSorted(
    (a, b) => Number(a.isWitness === true) - Number(b.isWitness === true),
  );
  return { kind: 'propose', founders: withRoles(ordered, voters, standbys) };
}

/**
 * Returns one report per server, sorted by id. A host name can reach the same server through
 * several addresses.
 */
function distinct(reports: readonly Report[]): Report[] {
  const byId = new Map(reports.map((report) => [report.id, report]));
  return [...byId.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
}

function sameList(a: readonly string[] | undefined, b: readonly string[] | undefined): boolean {
  return a?.join() === b?.join();
}

/**
 * Assigns the roles that the leader would give these members. The number of voters is always odd.
 */
export function withRoles(
  servers: readonly ServerName[],
  wantedVoters: number,
  standbys: number,
): Server[] {
  const odd = servers.length % 2 === 0 ? servers.length - 1 : servers.length;
  const voters = Math.min(wantedVoters, odd);
  const roleAt = (at: number): Role =>
    at < voters ? 'voter' : at < voters + standbys ? 'standby' : 'spare';
  return servers.map(({ id, address }, at) => ({ id, address, role: roleAt(at) }));
}

function wait(because: string): Step {
  return { kind: 'wait', because };
}
