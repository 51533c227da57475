import type { Socket } from 'node:net';
import { abandonedAt, failedAt } from './dial-error.ts';
import type { Resolver } from './resolver.ts';

/** The head start that each address gets over the next one (RFC 8305, section 5). */
export const attemptDelayMs = 200;

/**
 * Connects to whichever address of `host` accepts first. The attempts overlap, so a silent address
 * costs `attemptDelayMs`, and a distant one still gets all the time that `signal` allows. Node's
 * `autoSelectFamily` would abandon each attempt when it starts the next.
 * @param connect starts connecting to one IP address
 * @throws DialError when all addresses have failed, or `signal` aborts
 */
export async function connectToHost(
  host: string,
  resolver: Resolver,
  connect: (ip: string) => Socket,
  signal?: AbortSignal,
): Promise<Socket> {
  let addresses = await resolver.resolve(host, signal);
  return new Promise((resolve, reject) => {
    const attempts = new Map<string, Socket>();
    const errors: NodeJS.ErrnoException[] = [];
    let headStart: { cancel(): void } | undefined;
    let isOver = false;

    const end = (winner?: Socket): void => {
      isOver = true;
      headStart?.cancel();
      stopListening();
      signal?.removeEventListener('abort', abort);
      for (const [ip, socket] of attempts) {
        if (socket === winner) continue;
        socket.destroy();
        // The next call starts with the others, so even short timeouts get through a long list.
        resolver.demote(host, ip);
      }
    };
    const fail = (error: NodeJS.ErrnoException): void => {
      end();
      // After a failed lookup, the addresses may just be out of date. But if DNS is merely down, a
      // refusal shows that the machine is still there.
      const lookup = resolver.failureOf(host);
      const isStopped = lookup?.code === 'EAI_AGAIN' && error.code === 'ECONNREFUSED';
      reject(lookup === undefined || isStopped ? failedAt('connection', error) : lookup);
    };
    const abort = (): void =>
      fail(abandonedAt('connection', `no response from ${addresses.join(', ')}`));
    const tryNext = (): void => {
      headStart?.cancel();
      headStart = undefined;
      const [ip, next] = addresses.filter((one) => !attempts.has(one));
      if (ip === undefined) {
        // A refusal says more than a missing route for the other address family.
        const error = errors.find(({ code }) => code === 'ECONNREFUSED') ?? errors[0];
        if (error !== undefined && errors.length === attempts.size) fail(error);
        return;
      }
      const socket = connect(ip);
      attempts.set(ip, socket);
      socket.once('connect', () => {
        end(socket);
        resolve(socket);
      });
      socket.on('error', (error) => {
        if (isOver) return;
        errors.push(error);
        tryNext();
      });
      if (next !== undefined) headStart = resolver.clock.after(attemptDelayMs, tryNext);
    };

    const stopListening = resolver.listen(host, () => {
      addresses = resolver.known(host);
      if (headStart === undefined) tryNext();
    });
    signal?.addEventListener('abort', abort);
    if (signal?.aborted) abort();
    else tryNext();
  });
}
