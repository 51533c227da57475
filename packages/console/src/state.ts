import { type ConditionName, conditionTable } from '../../../src/observe/condition-table.ts';
import type { Member } from './api.ts';
import { capital, counted } from './format.ts';
import type { Live } from './live.ts';
import { nameOf } from './server-names.ts';

export type Tone = 'good' | 'warn' | 'bad';

/** A human-readable summary of the cluster's health. */
export interface State {
  readonly tone: Tone;
  /** The label in the header of every page. */
  readonly short: string;
  /** An explanation, with advice on what to do. */
  readonly long: string;
}

/** Returns what is wrong with a member, or undefined if this server considers it healthy. */
export function problemOf({ connected, problem }: Member): string | undefined {
  if (connected === false) return 'not connected';
  return problem;
}

/** Returns the tone (the colour used for display) for a condition's severity. */
export function toneOf({ severity }: Live['conditions'][number]): Tone {
  return severity === 'critical' ? 'bad' : 'warn';
}

/** Returns the heading for a condition. */
export function titleOf({ name }: Live['conditions'][number]): string {
  return Object.hasOwn(conditionTable, name) ? conditionTable[name as ConditionName].title : name;
}

/**
 * Summarizes the cluster's health from this server's point of view. The summary normally describes
 * the state of the members. If the most urgent reported condition is more severe than that state,
 * the summary describes the condition instead.
 */
export function stateOf(live: Live): State {
  const state = stateOfMembers(live);
  const [first] = live.conditions;
  if (first === undefined || state.tone === 'bad') return state;
  if (state.tone === 'warn' && toneOf(first) === 'warn') return state;
  const long = 'The cluster needs attention.';
  return { tone: toneOf(first), short: titleOf(first), long };
}

/** Returns the reason why this server's data may be stale, or undefined if there is none. */
export function stalenessReason({ conditions, problem, status }: Live): string | undefined {
  if (problem !== undefined) return 'The server is not responding.';
  if (status.stoppedBecause !== undefined) return 'This server has stopped.';
  // The leader sends nothing to spares, so it is normal for a spare not to know the leader.
  const knowsLeader = status.leader !== undefined || status.role === 'spare';
  const hasLeader = knowsLeader && !conditions.some(({ name }) => name === 'no_leader');
  return hasLeader ? undefined : 'This server cannot reach a leader.';
}

function stateOfMembers({ isSettling, problem, status }: Live): State {
  if (problem !== undefined) return { tone: 'bad', short: 'No response', long: problem };
  const { leader, noLeaderBecause, servers, stoppedBecause, toleratedFailures } = status;
  if (stoppedBecause !== undefined) {
    return {
      tone: 'bad',
      short: 'Stopped',
      long: `This server cannot continue: ${stoppedBecause}.`,
    };
  }
  if (leader === undefined) {
    return {
      tone: 'bad',
      short: 'No leader',
      long: `${capital(noLeaderBecause ?? 'there is no leader')}.`,
    };
  }
  if (status.lacksSpace) {
    return {
      tone: 'bad',
      short: 'Disk full',
      long: 'This server rejects writes until disk space is freed.',
    };
  }
  if (isSettling) {
    const long = `${capital(nameOf(leader))} is now the leader. Checking the other servers…`;
    return { tone: 'warn', short: 'New leader', long };
  }
  const voters = servers.filter(({ role }) => role === 'voter').length;
  const missing = servers.filter((member) => problemOf(member) !== undefined);
  if (toleratedFailures === undefined) {
    const long = `${capital(nameOf(leader))} is the leader, but has no quorum, so writes cannot commit.`;
    return { tone: 'bad', short: 'No quorum', long };
  }
  if (voters === 1) {
    const long =
      'All data is on one server. A three-server cluster can tolerate the failure of any one.';
    return { tone: 'good', short: 'Single server', long };
  }
  if (toleratedFailures === 0) {
    const names = missing.map(nameOf).join(' and ');
    const next = names === '' ? 'Add a server.' : `Bring back ${names}.`;
    return {
      tone: 'warn',
      short: 'No fault tolerance',
      long: `One more failure will stop all writes. ${next}`,
    };
  }
  const failures = counted(toleratedFailures, 'more failure');
  if (missing.length > 0) {
    return {
      tone: 'warn',
      short: 'Degraded',
      long: `The cluster can still tolerate ${failures}.`,
    };
  }
  return {
    tone: 'good',
    short: 'Healthy',
    long: `All servers are up. The cluster can tolerate ${failures}.`,
  };
}
