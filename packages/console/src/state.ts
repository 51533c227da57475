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

/** Judges the cluster as this server sees it. */
export function stateOf({ problem, status }: Live): State {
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

function capital(text: string): string {
  return text.slice(0, 1).toUpperCase() + text.slice(1);
}
