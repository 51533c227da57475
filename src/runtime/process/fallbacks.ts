import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads';

/**
 * The private interfaces of Node.js that the server uses, and what it does without each of them.
 * Any release of Node.js may change one, so each is probed at startup. docs/design/runtime.md
 * describes the interfaces.
 */
export const fallbacks = {
  'socket-handles': 'sockets are read through streams',
  'batched-reads': 'sockets are read one at a time',
  'tls-handles': 'TLS connections use streams',
  'openssl-hooks': 'TLS records are decrypted without the addon',
  'socket-handover': 'the main thread relays peer connections',
  'http-upgrades': 'an HTTP connection is closed after a declined upgrade',
  'v8-flags': 'the garbage collector is not fully tuned',
} as const;

export type PrivateInterface = keyof typeof fallbacks;

const sharedKey = 'dqlited.fallbacks';
const names = Object.keys(fallbacks) as PrivateInterface[];

/** One flag per interface. Threads share the memory, so a single probe covers all of them. */
const inUse =
  (getEnvironmentData(sharedKey) as Uint8Array | undefined) ??
  new Uint8Array(new SharedArrayBuffer(names.length));
setEnvironmentData(sharedKey, inUse);

/** Records that an interface has failed its probe, and must not be used. */
export function fallBack(name: PrivateInterface): void {
  inUse[names.indexOf(name)] = 1;
}

/** Whether an interface has failed its probe. */
export function hasFallenBack(name: PrivateInterface): boolean {
  return inUse[names.indexOf(name)] === 1;
}

/** Returns the interfaces that have failed their probes. */
export function fallbacksInUse(): PrivateInterface[] {
  return names.filter(hasFallenBack);
}
