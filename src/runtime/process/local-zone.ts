import { existsSync, readFileSync, statSync } from 'node:fs';
import { resolve } from 'node:path';
import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads';
import { rulesOfFile, rulesOfText, type ZoneRules } from './zone-rules.ts';

/** The time zone that `TZ`, or its absence, refers to. */
export interface ZoneSource {
  readonly name: string;
  readonly file: Uint8Array;
  /** True if the zone may exist, although its file is not installed. */
  readonly mayBeMissing: boolean;
}

const sharedAs = 'dqlited.zone';
const maxFileBytes = 1024 * 1024;

/**
 * Returns the local time zone as the C library finds it. Node.js only looks for a zone's name, so it
 * misses a mounted /etc/localtime and POSIX rules. temporal-polyfill, timezonecomplete, @tubular/time
 * and zoneinfo also read a POSIX rule as UTC, and posixtz reads nothing else. The zone is read once,
 * and later threads inherit it, so that a statement gives the same result on each.
 */
export function localZone(): ZoneRules {
  // biome-ignore lint/style/noProcessEnv: TZ and TZDIR belong to the system, not to the settings
  const source = (getEnvironmentData(sharedAs) as ZoneSource | undefined) ?? findZone(process.env);
  setEnvironmentData(sharedAs, source);
  return rulesOf(source);
}

/** Formats a time as `12:34:56.789` in the local zone. */
export function localTimeOfDay(timeMs: number): string {
  return new Date(timeMs + localOffsetMs(timeMs)).toISOString().slice(11, 23);
}

let localRules: ZoneRules | undefined;

/** Returns how far local time is ahead of UTC at a time. */
export function localOffsetMs(timeMs: number): number {
  localRules ??= localZone();
  return 1000 * localRules(Math.floor(timeMs / 1000));
}

/** Reads the zone that an environment selects. */
export function findZone({ TZ = '/etc/localtime', TZDIR }: NodeJS.ProcessEnv): ZoneSource {
  const name = TZ.replace(/^:/, '');
  const directory = TZDIR || '/usr/share/zoneinfo';
  const mayBeMissing = /^\w+\//.test(name) || !existsSync(directory);
  return { name, file: contentOf(resolve(directory, name)), mayBeMissing };
}

/** An unknown zone is UTC. Node.js has its own data, which stands in for missing files. */
export function rulesOf({ file, mayBeMissing, name }: ZoneSource): ZoneRules {
  const fallback: ZoneRules = (seconds) =>
    mayBeMissing ? -60 * new Date(seconds * 1000).getTimezoneOffset() : 0;
  return rulesOfFile(Buffer.from(file)) ?? rulesOfText(name) ?? fallback;
}

function contentOf(path: string): Uint8Array {
  try {
    const status = statSync(path);
    if (status.isFile() && status.size <= maxFileBytes) return new Uint8Array(readFileSync(path));
  } catch {
    // The name may be a rule instead.
  }
  return new Uint8Array(0);
}
