import type { ServerId } from '../base/ids.ts';
import { afterRemoval } from '../base/removal-notice.ts';
import { shellWord } from '../base/shell-word.ts';
import type { RaftNodeStatus } from '../cluster/consensus/raft-node.ts';
import type { PeerStatus } from '../cluster/peers/peers.ts';
import type { Server } from '../protocol/log.ts';
import type { MemberLog } from '../protocol/responses.ts';
import type { Transition } from '../raft/events.ts';
import type { RaftStatus } from '../raft/status.ts';
import type { ServerStatus } from './status.ts';

/**
 * Returns a member's position in the log, or undefined if it has acknowledged nothing to this
 * leader. A leader starts from 0 for every member, even one that has the whole log.
 */
export function knownProgress(
  log: MemberLog | undefined,
): Pick<MemberLog, 'lag' | 'lastIndex'> | undefined {
  return log?.lastIndex === 0 ? undefined : log;
}

/** Returns the cluster's members in the order in which they were added. */
export function serverStatuses(
  self: ServerId,
  { raft, peers }: Pick<RaftNodeStatus, 'raft' | 'peers'>,
  logs: readonly MemberLog[],
): ServerStatus[] {
  return (raft?.configuration.servers ?? []).map(({ id, address, role }) => {
    const log = logs.find((one) => one.id === id);
    return {
      id,
      address,
      role,
      connected: id === self ? undefined : isConnected(id, peers),
      matchIndex: knownProgress(log)?.lastIndex,
      answeredMs: log?.answeredMs,
      followedMs: log?.followedMs,
      problem: log?.problem || undefined,
    };
  });
}

/**
 * Returns how many more voters can fail before the cluster loses its quorum. A voter counts as
 * failed if the leader has no connection to it or its log is not keeping up.
 */
export function toleratedFailures(servers: readonly ServerStatus[]): number {
  const voters = servers.filter(({ role }) => role === 'voter');
  const works = ({ connected, problem }: ServerStatus): boolean =>
    connected !== false && problem === undefined;
  const needed = Math.floor(voters.length / 2) + 1;
  return Math.max(0, voters.filter(works).length - needed);
}

/** Explains in one sentence why this server has no leader. Returns undefined if it has one. */
export function reasonForNoLeader(
  { address, id: self }: Pick<Server, 'address' | 'id'>,
  transition: Transition,
  node: Pick<RaftNodeStatus, 'raft' | 'peers'>,
): string | undefined {
  const { raft, peers } = node;
  if (transition.leader !== undefined) return undefined;
  if (raft === undefined) return 'this server is still loading its log';
  if (transition.isOutdated) {
    return 'this server runs on an outdated copy of its data, and waits for a leader or for all members: start the others, and run `dqlited status`';
  }
  const add = `\`dqlited cluster add ${self} ${shellWord(address)}\``;
  if (transition.awaitsAdmission) {
    return `this server is not a member yet, or has lost data, and does not vote until a leader admits it: start the other voters, and run \`dqlited status\` there; if it is new, run ${add} on a member`;
  }
  const { servers } = raft.configuration;
  const member = servers.find(({ id }) => id === self);
  const listed = servers.find((server) => server.address === address);
  if (member === undefined && listed !== undefined) {
    return `this server has id ${self}, but its log lists server ${listed.id} at this address: unless it is replacing that server, stop it and correct the ID in its info.yaml`;
  }
  if (servers.length === 0) return `this server is not a member: run ${add} on a member`;
  if (member === undefined) {
    return `this server is not a member, according to its log: if it was removed, ${afterRemoval}`;
  }
  if (member.role !== 'voter') {
    return `no leader has contacted this server, and a ${member.role} does not vote`;
  }
  const voters = servers.filter(({ role }) => role === 'voter');
  const missing = voters.filter(({ id }) => id !== self && !isConnected(id, peers));
  const needed = Math.floor(voters.length / 2) + 1;
  const reached = voters.length - missing.length;
  if (reached < needed) {
    const names = missing.map(({ address }) => address).join(', ');
    return `an election needs ${needed} of ${voters.length} voters, and this server reaches ${reached}: start ${names}, or restore the connection to any that is already running`;
  }
  return electionText(raft);
}

function electionText(raft: RaftStatus): string {
  const { state, suspected, term, votedFor, votes } = raft;
  if (state === 'candidate' || state === 'preCandidate') {
    return `an election is under way in term ${term}; this server has the votes of ${votes.join(', ')}`;
  }
  if (suspected !== undefined) {
    return `server ${suspected}, the leader of term ${term}, has closed its connection: an election is about to start`;
  }
  const vote = votedFor === undefined ? 'has not voted' : `has voted for server ${votedFor}`;
  return `this server knows no current leader in term ${term}; it ${vote}`;
}

function isConnected(id: ServerId, peers: readonly PeerStatus[]): boolean {
  const peer = peers.find((candidate) => candidate.id === id);
  return peer?.outbound === 'open' || peer?.inbound === true;
}
