import {
  type ConditionName,
  conditionTable,
} from '../../../src/operations/observe/condition-table.ts';
import type { Member } from './api.ts';
import { counted } from './format.ts';
import type { Live } from './live.ts';
import { nameOf } from './server-names.ts';

export type Tone = 'good' | 'warn' | 'bad';

/** The state of the cluster in words. */
export interface State {
  readonly tone: Tone;
  /** For the head of every page. */
  readonly short: string;
  /** What it means, and what to do. */
  readonly long: string;
}

/** Why a member does not help at present. Undefined: it does, as far as this server knows. */
export function troubleOf({ connected, problem }: Member): string | undefined {
  if (connected === false) return 'not connected';
  return problem;
}

/** The tone of a condition. */
export function toneOf({ severity }: Live['conditions'][number]): Tone {
  return severity === 'critical' ? 'bad' : 'warn';
}

/** The heading of a condition. */
export function titleOf({ name }: Live['conditions'][number]): string {
  return Object.hasOwn(conditionTable, name) ? conditionTable[name as ConditionName].title : name;
}

/** Judges the cluster as this server sees it. The most urgent condition decides, if it is worse. */
export function stateOf(live: Live): State {
  const state = stateOfMembers(live);
  const [first] = live.conditions;
  if (first === undefined || state.tone === 'bad') return state;
  if (state.tone === 'warn' && toneOf(first) === 'warn') return state;
  const long = 'The cluster needs attention.';
  return { tone: toneOf(first), short: titleOf(first), long };
}

/** Why this server cannot know whether its data is current. Returns undefined when nothing speaks against it. */
export function whyOutOfTouch({ conditions, problem, status }: Live): string | undefined {
  if (problem !== undefined) return 'The server does not answer.';
  if (status.stoppedBecause !== undefined) return 'This server has stopped.';
  // The leader sends nothing to a spare, so a spare never knows it.
  const knowsLeader = status.leader !== undefined || status.role === 'spare';
  const hasLeader = knowsLeader && !conditions.some(({ name }) => name === 'no_leader');
  return hasLeader ? undefined : 'This server cannot reach a leader.';
}

function stateOfMembers({ problem, status }: Live): State {
  if (problem !== undefined) return { tone: 'bad', short: 'No answer', long: problem };
  const { leader, noLeaderBecause, servers, stoppedBecause, toleratedFailures } = status;
  if (stoppedBecause !== undefined) {
    return { tone: 'bad', short: 'Stopped', long: `This server cannot go on: ${stoppedBecause}.` };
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
      long: 'This server takes no writes until there is space on its disk.',
    };
  }
  const voters = servers.filter(({ role }) => role === 'voter').length;
  const missing = servers.filter((member) => troubleOf(member) !== undefined);
  if (toleratedFailures === undefined) {
    const long = `${capital(nameOf(leader))} leads, and too few servers answer: nothing can be written.`;
    return { tone: 'bad', short: 'No writes', long };
  }
  if (voters === 1) {
    const long = 'One server has all data. With three servers, any one of them may fail.';
    return { tone: 'good', short: 'One server', long };
  }
  if (toleratedFailures === 0) {
    const names = missing.map(nameOf).join(' and ');
    const next = names === '' ? 'Add a server.' : `Bring back ${names}.`;
    return {
      tone: 'warn',
      short: 'One failure from a stop',
      long: `The next failure stops all writes. ${next}`,
    };
  }
  const failures = counted(toleratedFailures, 'more failure');
  if (missing.length > 0) {
    return {
      tone: 'warn',
      short: 'A server is missing',
      long: `The cluster still survives ${failures}.`,
    };
  }
  return {
    tone: 'good',
    short: 'Healthy',
    long: `All servers work. The cluster survives ${failures}.`,
  };
}

/** Makes the first letter of a sentence a capital. */
export function capital(text: string): string {
  return text.slice(0, 1).toUpperCase() + text.slice(1);
}
