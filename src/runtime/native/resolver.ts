import { isIP, Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { Resolver } from '../../wire/dialing/resolver.ts';
import { lookupError, systemLookup } from '../../wire/dialing/system-lookup.ts';
import { loadNativeAddon } from './addon.ts';

/** The exit code of `getent` when the lookup fails, for whatever reason. */
const getentFoundNothing = 2;

/**
 * This thread's resolver, for servers and commands. Unlike the client library, it calls `getaddrinfo`
 * outside Node's thread pool where possible, because even `process.exit` waits for that pool.
 */
export const resolver = new Resolver(
  async (host) => (host !== 'localhost' && (await lookUpOnThread(host))) || systemLookup(host),
);

/** Prefers the addon's threads to a child process, because forking a large server pauses it. */
async function lookUpOnThread(host: string): Promise<readonly string[] | undefined> {
  const fd = loadNativeAddon().addon?.startLookup(host);
  if (fd === undefined) return lookUpWithGetent(host);
  if (fd < 0) return undefined;
  const answer = await text(new Socket({ fd, readable: true, writable: false }).unref());
  if (/^[A-Z_]*$/.test(answer)) throw lookupError(host, answer || 'ENOTFOUND');
  return answer.split(' ');
}

/**
 * Lets a command without the addon exit while DNS ignores one of its servers' names. Resolves to
 * undefined if `getent` is missing or may not be started.
 */
async function lookUpWithGetent(host: string): Promise<readonly string[] | undefined> {
  if (process.platform !== 'linux' || !/^\w[\w.-]*$/.test(host)) return undefined;
  let output = '';
  const exitCode = await new Promise((resolve, reject) => {
    const { spawn } = process.getBuiltinModule('node:child_process');
    const child = spawn('/usr/bin/getent', ['ahosts', host], {
      stdio: ['ignore', 'pipe', 'ignore'],
    });
    child.on('error', reject).on('close', resolve).unref();
    (child.stdout as Socket).unref().on('data', (bytes) => {
      output += bytes;
    });
  }).catch(() => undefined);
  if (exitCode === getentFoundNothing) throw lookupError(host, 'ENOTFOUND');
  const found = output.match(/^\S+/gm)?.filter((word) => isIP(word) !== 0) ?? [];
  return exitCode === 0 && found.length > 0 ? found : undefined;
}
