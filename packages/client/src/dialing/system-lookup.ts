import dns from 'node:dns';
import { isIP, type Socket } from 'node:net';

/** Asks the system for all IP addresses of a host, best first. Rejects if there are none. */
export type Lookup = (host: string) => Promise<readonly string[]>;

const getentPath = '/usr/bin/getent';
/** The exit code of `getent` when the lookup fails, for whatever reason. */
const getentFoundNothing = 2;

/**
 * Returns a lookup that calls `getaddrinfo` outside Node's thread pool where possible. That pool
 * runs two lookups at a time for the whole process, and even `process.exit` waits for them.
 * @param detached runs a lookup elsewhere, or resolves to undefined if it cannot
 */
export function systemLookup(
  detached: (host: string) => Promise<readonly string[] | undefined> = lookUpWithGetent,
): Lookup {
  return async (host) => {
    // The hosts file answers at once, whichever address families the machine's network has.
    if (host === 'localhost') return lookUpWithNode(host, 0);
    const found = hasOwnLookup() ? undefined : await detached(host);
    return found ?? lookUpWithNode(host, dns.ADDRCONFIG);
  };
}

/** Returns an error like those of `dns.lookup`. */
export function lookupError(hostname: string, code: string): Error {
  const syscall = 'getaddrinfo';
  return Object.assign(new Error(`${syscall} ${code} ${hostname}`), { code, hostname, syscall });
}

/**
 * Runs a lookup in a child process, which does not keep this process alive. Resolves to undefined
 * if `getent` is missing or may not be started.
 */
export async function lookUpWithGetent(host: string): Promise<readonly string[] | undefined> {
  if (process.platform !== 'linux' || !/^\w[\w.-]*$/.test(host)) return undefined;
  let output = '';
  const exitCode = await new Promise((resolve, reject) => {
    const { spawn } = process.getBuiltinModule('node:child_process');
    const child = spawn(getentPath, ['ahosts', host], { stdio: ['ignore', 'pipe', 'ignore'] });
    child.on('error', reject).on('close', resolve).unref();
    (child.stdout as Socket).unref().on('data', (bytes) => {
      output += bytes;
    });
  }).catch(() => undefined);
  if (exitCode === getentFoundNothing) throw lookupError(host, 'ENOTFOUND');
  const found = output.match(/^\S+/gm)?.filter((word) => isIP(word) !== 0) ?? [];
  return exitCode === 0 && found.length > 0 ? found : undefined;
}

/**
 * Returns true if the runtime or the application has its own `dns.lookup`, which then decides what
 * names mean. Node's function is recognized by the symbol that it carries for `util.promisify`.
 */
function hasOwnLookup(): boolean {
  const isNode = !('bun' in process.versions || 'deno' in process.versions);
  return !isNode || Object.getOwnPropertySymbols(dns.lookup).length === 0;
}

function lookUpWithNode(host: string, hints: number): Promise<readonly string[]> {
  return new Promise((resolve, reject) => {
    dns.lookup(host, { all: true, hints }, (error, found) => {
      if (error) reject(error);
      else resolve(typeof found === 'string' ? [found] : found.map(({ address }) => address));
    });
  });
}
