import { styleText } from 'node:util';

/** The current state of a demo server. */
export type ServerState = 'leader' | 'follower' | 'candidate' | 'starting' | 'hangs' | 'dead';

/** One server, as displayed by the demo. */
export interface ServerView {
  readonly id: number;
  readonly address: string;
  /** Undefined while the server is dead. */
  readonly processId: number | undefined;
  readonly state: ServerState;
}

/** One frame of the demo's display. */
export interface View {
  readonly elapsedMs: number;
  readonly servers: readonly ServerView[];
  /** Acknowledged writes per second, one sample per poll, newest last. */
  readonly rates: readonly number[];
  /** The average over the last second. */
  readonly writesPerSecond: number;
  readonly acknowledged: number;
  readonly longestPauseMs: number;
}

const colours = {
  leader: 'green',
  follower: 'cyan',
  candidate: 'yellow',
  starting: 'yellow',
  hangs: 'red',
  dead: 'red',
} as const satisfies Record<ServerState, string>;

const bars = '▁▂▃▄▅▆▇█';

/**
 * Renders the live view. After changing it, run scripts/demo-picture.ts to regenerate the picture
 * in the README.
 */
export function screenOf(view: View): string[] {
  const { servers, rates, acknowledged, longestPauseMs, writesPerSecond } = view;
  const rate = number(writesPerSecond).padStart(7);
  return [
    ...servers.map(serverRow),
    '',
    `  ${sentenceOf(servers)}`,
    '',
    `${rate} writes a second  ${styleText('green', barsOf(rates))}`,
    `${number(acknowledged).padStart(7)} writes acknowledged, the longest pause was ${seconds(longestPauseMs)}`,
    '',
  ];
}

function serverRow({ id, address, processId, state }: ServerView): string {
  const next =
    processId === undefined
      ? `press ${id} to start it again`
      : `press ${id} to kill it, or: kill -9 ${processId}`;
  const shown = styleText(colours[state], state.padEnd(11));
  return `  server ${id}  ${address.padEnd(16)}${shown}${styleText('dim', next)}`;
}

/** Renders the view as one line of plain text. */
export function lineOf(view: View): string {
  const states = view.servers.map(({ id, state }) => `${id} ${state}`).join(', ');
  const figures = [
    `${number(view.writesPerSecond)} writes a second`,
    `${number(view.acknowledged)} acknowledged`,
    `longest pause ${seconds(view.longestPauseMs)}`,
  ];
  return `${Math.round(view.elapsedMs / 1000)} s: servers ${states}; ${figures.join(', ')}`;
}

/** Formats a number like `26,301`. */
export function number(value: number): string {
  return Math.round(value).toLocaleString('en-US');
}

/** Explains what the servers' states mean for clients. */
function sentenceOf(servers: readonly ServerView[]): string {
  const dead = servers.filter(({ state }) => state === 'dead').map(({ id }) => id);
  const leader = servers.find(({ state }) => state === 'leader');
  if (dead.length === servers.length) return 'All servers are dead. Their data is on disk.';
  if (dead.length > 1) {
    return `Servers ${dead.join(' and ')} are dead. Writes wait until two of the three servers are running.`;
  }
  if (leader === undefined) return 'There is no leader. Writes wait while the servers elect one.';
  if (dead.length === 1) {
    return `Server ${dead[0]} is dead. Server ${leader.id} is the leader, and writes continue.`;
  }
  return `Server ${leader.id} is the leader. A write is acknowledged when two servers have it on disk.`;
}

function barsOf(rates: readonly number[]): string {
  const max = Math.max(...rates);
  return rates
    .map((rate) => (rate === 0 ? ' ' : bars[Math.ceil((rate / max) * bars.length) - 1]))
    .join('');
}

function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(ms < 100 ? 2 : 1)} s`;
}
