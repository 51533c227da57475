// Reaches the leader through another server, if the leader's own address is unreachable.

import { anySignal } from '../base/signals.ts';
import type { Connection } from './connection.ts';
import { pause } from './deadline.ts';
import type { Dial } from './socket.ts';

/**
 * How long a direct attempt runs before a relay is tried. It gets as long again once the relay has
 * shown that the leader is alive, so that a leader's short pause leaves no clients on a relay.
 */
const headStartMs = 250;
/** How long an address that has swallowed an attempt gets no head start. */
const rememberMs = 10_000;
/** A relay is given up if it has been silent for this long, toward both its client and the leader. */
const silenceMs = 3000;

/** When each leader's address was last silent. Searches share this if they share a dialer. */
const silentAt = new WeakMap<Dial, Map<string, number>>();

/** The two ways to a leader. */
export interface Ways {
  readonly dial: Dial;
  readonly leader: string;
  /** How long the first server took to respond, as a measure of the network's latency. */
  readonly latencyMs: number;
  direct(signal: AbortSignal): Promise<Connection>;
  relayed(signal: AbortSignal): Promise<Connection>;
}

/** Connects to the leader, directly if that works in reasonable time. Rejects if both ways fail. */
export async function directOrRelayed(ways: Ways, signal: AbortSignal): Promise<Connection> {
  const { dial, latencyMs, leader } = ways;
  const silent = silentAt.get(dial) ?? new Map<string, number>();
  silentAt.set(dial, silent);
  const wasSilent = performance.now() - (silent.get(leader) ?? -rememberMs) < rememberMs;
  const waitMs = wasSilent ? 0 : headStartMs + Math.min(latencyMs, headStartMs);
  const decided = new AbortController();
  const ended = anySignal([signal, decided.signal]);
  const direct = ways.direct(ended);
  /** Resolves when the direct attempt has failed or has had its time, and says which. */
  const isStillSilent = (): Promise<boolean> =>
    new Promise((resolve, reject) => {
      direct.catch(() => resolve(false));
      pause(waitMs, ended).then(() => resolve(true), reject);
    });
  const relayed = isStillSilent().then(() => ways.relayed(ended));
  const fallback = relayed.then(async (connection) => {
    if ((await isStillSilent()) && !wasSilent) silent.set(leader, performance.now());
    return connection;
  });
  let winner: Connection | undefined;
  try {
    winner = await Promise.any([direct, fallback]);
    if (!winner.isIndirect) silent.delete(leader);
    return winner;
  } finally {
    decided.abort();
    for (const way of [direct, relayed])
      way.then((connection) => connection !== winner && connection.close()).catch(() => {});
  }
}

/**
 * Closes a relayed connection if its relay hangs. Behind a load balancer, the client cannot probe
 * that particular server, so it asks the leader when it last heard from it.
 */
export function watchRelay(
  connection: Connection,
  connectToLeader: (signal: AbortSignal) => Promise<Connection>,
): void {
  const closed = new AbortController();
  const check = async (): Promise<void> => {
    if (connection.silentMs < silenceMs) return;
    const signal = anySignal([closed.signal, AbortSignal.timeout(silenceMs)]);
    const leader = await connectToLeader(signal);
    const { logs } = await leader
      .ask({ kind: 'logs', format: 1n }, 'logs', signal)
      .finally(() => leader.close());
    const answeredMs = logs.find(({ id }) => id === connection.route?.self)?.answeredMs ?? 0;
    if (Math.min(answeredMs, connection.silentMs) >= silenceMs)
      connection.giveUp('the server that relays it is not responding');
  };
  const timer = setInterval(() => check().catch(() => {}), silenceMs).unref();
  connection.onClose(() => {
    clearInterval(timer);
    closed.abort();
  });
}
