import { Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import {
  lookUpWithGetent,
  lookupError,
  Resolver,
  systemLookup,
} from '../../../packages/client/src/internal.ts';
import { loadNativeAddon } from './addon.ts';

/** This thread's resolver, for servers and commands. */
export const resolver = new Resolver(systemLookup(lookUpOnThread));

/** Prefers the addon's threads to a child process, because forking a large server pauses it. */
async function lookUpOnThread(host: string): Promise<readonly string[] | undefined> {
  const fd = loadNativeAddon().addon?.startLookup(host);
  if (fd === undefined) return lookUpWithGetent(host);
  if (fd < 0) return undefined;
  const answer = await text(new Socket({ fd, readable: true, writable: false }).unref());
  if (/^[A-Z_]*$/.test(answer)) throw lookupError(host, answer || 'ENOTFOUND');
  return answer.split(' ');
}
