import dns from 'node:dns';
import { setTimeout as sleep } from 'node:timers/promises';

/** Asks the system for all IP addresses of a host, best first. Rejects if there are none. */
export type Lookup = (host: string) => Promise<readonly string[]>;

/** How long a name waits for its turn before it tries to overtake the lookup in progress. */
const overtakeAfterMs = 150;
/** How long the name servers get to reply to a name that tries to overtake. */
const replyMs = 5000;

let queue: Promise<unknown> = Promise.resolve();

/**
 * Looks up one name at a time with `dns.lookup`. Node.js has two threads for the lookups of the whole
 * process, and cannot cancel one, so two names that DNS ignores would block all others. A name skips
 * the queue once a name server has replied to it, which shows that its lookup will not hang.
 */
export const systemLookup: Lookup = (host) => {
  // The hosts file answers at once, whichever address families the machine's network has.
  if (host === 'localhost') return lookUp(host, 0);
  let started: Promise<readonly string[]> | undefined;
  const start = (): Promise<readonly string[]> => (started ??= lookUp(host, dns.ADDRCONFIG));
  const inTurn = queue.then(start);
  // The timers let a process that has finished its work exit without the queued lookups.
  queue = inTurn.catch(() => {}).then(() => sleep(0, undefined, { ref: false }));
  const early = sleep(overtakeAfterMs, undefined, { ref: false }).then(async () =>
    started === undefined && (await getsReply(host)) ? start() : inTurn,
  );
  return Promise.race([inTurn, early]);
};

/** Returns an error like those of `dns.lookup`. */
export function lookupError(hostname: string, code: string): Error {
  const syscall = 'getaddrinfo';
  return Object.assign(new Error(`${syscall} ${code} ${hostname}`), { code, hostname, syscall });
}

/** Queries DNS without a thread. The answer is of no use, because it ignores the hosts file. */
function getsReply(host: string): Promise<boolean> {
  return new dns.promises.Resolver({ timeout: replyMs, tries: 1 }).resolve4(host).then(
    () => true,
    ({ code }) => code !== dns.TIMEOUT,
  );
}

function lookUp(host: string, hints: number): Promise<readonly string[]> {
  return new Promise((resolve, reject) => {
    dns.lookup(host, { all: true, hints }, (error, found) => {
      if (error) reject(error);
      else resolve(typeof found === 'string' ? [found] : found.map(({ address }) => address));
    });
  });
}
