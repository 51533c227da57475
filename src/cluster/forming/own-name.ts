import { createSocket } from 'node:dgram';
import { isIP } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { parseAddress, withPort } from '../../base/address.ts';
import { Failure } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import { resolver } from '../../runtime/native/resolver.ts';
import type { Config } from '../../settings/config.ts';
import { dialErrorOf } from '../../wire/dialing/dial-error.ts';

/** An attempt waits this long for lookups. A later answer serves the next attempt. */
const attemptMs = 1000;
const pauseMs = 250;

export interface OwnNameDependencies {
  readonly config: Pick<Config, 'resolveTimeout'>;
  readonly logger: Logger;
  readonly onWaiting: (because: string) => Promise<void>;
}

/** An obstacle to starting that a change in DNS may remove. */
export class NotResolvedYet extends Failure {}

/**
 * Repeats `attempt` while it throws `NotResolvedYet`, and says why the server is waiting. A new
 * machine often starts before DNS knows it.
 * @throws Failure after --resolve-timeout
 */
export async function untilResolved<T>(
  { config, logger, onWaiting }: OwnNameDependencies,
  attempt: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const limit = `${config.resolveTimeout / 1000} s (--resolve-timeout)`;
  const deadline = performance.now() + config.resolveTimeout;
  for (let because = ''; ; await pause(pauseMs)) {
    try {
      return await attempt(AbortSignal.timeout(attemptMs));
    } catch (error) {
      if (!(error instanceof NotResolvedYet)) throw error;
      if (performance.now() >= deadline) throw new Failure(`${error.message}. Waited ${limit}`);
      if (error.message === because) continue;
      because = error.message;
      await onWaiting(because);
      logger.warn({ because }, `waiting for this server's name to resolve, for up to ${limit}`);
    }
  }
}

/**
 * Resolves a name of this server.
 * @param describe turns the reason for a failure into a message
 * @throws NotResolvedYet
 */
export async function resolveOwnName(
  host: string,
  signal: AbortSignal | undefined,
  describe: (reason: string) => string,
): Promise<readonly string[]> {
  try {
    return await resolver.resolve(host, signal);
  } catch (error) {
    throw new NotResolvedYet(describe(`the name does not resolve (${dialErrorOf(error)?.code})`));
  }
}

/**
 * Replaces the name in `address` with the first of its IP addresses on which this machine can
 * listen. Checks of the port's exposure must use the result, since another lookup may differ.
 * @throws NotResolvedYet
 */
export async function listeningAddress(address: string, signal: AbortSignal): Promise<string> {
  const endpoint = parseAddress(address);
  if (endpoint === undefined || 'path' in endpoint || isIP(endpoint.host) !== 0) return address;
  const describe = (reason: string): string =>
    `cannot listen on ${address}: ${reason}: check --listen and --address`;
  const ips = await resolveOwnName(endpoint.host, signal, describe);
  for (const ip of ips) if (await canBind(ip)) return withPort(ip, endpoint.port);
  throw new NotResolvedYet(describe(`this host has no such address (${ips.join(', ')})`));
}

/** Asks the kernel, which may allow more addresses than the interfaces have. */
function canBind(ip: string): Promise<boolean> {
  const socket = createSocket(isIP(ip) === 6 ? 'udp6' : 'udp4');
  return new Promise<boolean>((resolve) => {
    socket.once('error', ({ code }: NodeJS.ErrnoException) =>
      resolve(code !== 'EADDRNOTAVAIL' && code !== 'EAFNOSUPPORT'),
    );
    socket.bind({ address: ip, port: 0, exclusive: true }, () => resolve(true));
  }).finally(() => socket.close());
}
