import { cachedDataVersionTag, setFlagsFromString } from 'node:v8';
import { fallBack } from './fallbacks.ts';

/** The flags that have been set before. Setting one of these again may change nothing. */
const alreadySet = new Set(process.execArgv);

/**
 * Sets a V8 flag to a value other than its default. V8 does not throw if it lacks the flag, so
 * success is judged by the code cache's version tag, which includes a hash of all flags.
 */
export function setV8Flag(flag: string): void {
  const before = cachedDataVersionTag();
  setFlagsFromString(flag);
  if (cachedDataVersionTag() === before && !alreadySet.has(flag)) fallBack('v8-flags');
  alreadySet.add(flag);
}
