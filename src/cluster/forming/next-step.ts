import type { Role, Server } from '../../protocol/log.ts';
import type { Founding, Report, ServerName } from '../../protocol/report.ts';

/** One entry of --cluster, and what the server there has answered. Undefined: it does not answer. */
export interface Sighting {
  readonly entry: string;
  readonly report: Report | undefined;
}

/** What decides about the founding of a cluster, besides the answers of the servers. */
export interface FoundingRules {
  /** A cluster is founded by at least this many servers. */
  readonly atLeast: number;
  /** Wanted numbers of voters and standbys. */
  readonly voters: number;
  readonly standbys: number;
}

/** What a server without data does next. */
export type Step =
  /** Ask again later. `because` is for the operator. */
  | { readonly kind: 'wait'; readonly because: string }
  /** Propose to the other servers to found a cluster of these members. */
  | { readonly kind: 'propose'; readonly founders: readonly Server[] }
  /** Take part in the founding that other servers have carried out already. */
  | { readonly kind: 'found'; readonly founding: Founding }
  /** Join a cluster that works. */
  | {
      readonly kind: 'join';
      readonly cluster: string | undefined;
      readonly archive?: string;
      readonly leader: ServerName;
    };

/**
 * Decides what a server without data does, from the answers of all servers in --cluster. The first rule that applies decides:
 *
 * 1. Some servers are members of a cluster. If it has a leader, this server joins it. If this server is one of its founders,
 *    it does its part of the founding. Otherwise it waits for the leader. It never founds another cluster.
 * 2. Not every server answers. The others may have data, so this server waits. --new-cluster lets it leave them out.
 * 3. All servers are empty, and have the same list. The one with the lowest id proposes the founding, the others wait for it.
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
  return wait(`${named} has no leader: start more of its servers`);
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
    return wait(`a new cluster needs all of its servers: ${silent.join(', ')} must answer first`);
  }
  if (!sightings.some(({ report }) => report?.id === self.id)) {
    return wait(
      `--cluster does not name this server, ${self.address}: name it, and give all servers the same list`,
    );
  }
  const other = reports.find(({ list }) => !sameList(list, self.list));
  if (other !== undefined) {
    return wait(
      `${other.address} has another --cluster, ${other.list?.join(',') ?? 'none'}: give all servers the same list`,
    );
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
  if (first?.id !== self.id) return wait(`${first?.address} is about to found the cluster`);
  // A witness votes only when the other servers are too few.
  const ordered = reports.toSorted(
    (a, b) => Number(a.isWitness === true) - Number(b.isWitness === true),
  );
  return { kind: 'propose', founders: withRoles(ordered, voters, standbys) };
}

/** One report of each server, the lowest id first. A name can lead to a server on several ways. */
function distinct(reports: readonly Report[]): Report[] {
  const byId = new Map(reports.map((report) => [report.id, report]));
  return [...byId.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
}

function sameList(a: readonly string[] | undefined, b: readonly string[] | undefined): boolean {
  return a?.join() === b?.join();
}

/** The roles that the leader would assign to these members. The number of voters is odd. */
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
