import {
  existsSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import type { Random } from '../../../../src/base/random.ts';
import type { Prepared } from './prepared.ts';

export const archivedLog = 'newest object of the archive';
/** The files that say who a server is. They are read before the store is opened. */
export const identityFiles = ['info.yaml', 'cluster.yaml', 'founding.json'];
export const storeFiles = [
  'snapshot',
  'snapshot metadata',
  'checkpoint',
  'segment before the checkpoint',
  'segment after the checkpoint',
  'open segment',
  'vote',
  'appended',
  'committed1',
  'committed2',
  'positions',
  archivedLog,
];

/** Overwrites a file in place, so that a process that has it open sees the change. */
function overwrite(path: string, bytes: Buffer): void {
  writeFileSync(path, bytes, { flag: 'r+' });
  truncateSync(path, bytes.length);
}

const harms = {
  'flipped byte': ({ path, bytes, at, mask }) =>
    overwrite(path, bytes.fill(bytes[at] ^ mask, at, at + 1)),
  'zeroed block': ({ path, bytes, at }) => {
    const from = at - (at % 4096);
    overwrite(path, bytes.fill(0, from, Math.min(bytes.length, from + 4096)));
  },
  truncation: ({ path, at }) => truncateSync(path, at),
  'missing file': ({ path }) => rmSync(path),
  'older version': ({ path, older }) => overwrite(path, older),
  'read error': ({ path, at, makeUnreadable }) => makeUnreadable(path, at),
};

export interface Damage {
  readonly file: string;
  readonly harm: keyof typeof harms | 'comes back';
}

export function singles(files: readonly string[]): Damage[][] {
  return files.flatMap((file) => Object.keys(harms).map((harm) => [{ file, harm }]));
}

export function pairs(files: readonly string[]): Damage[][] {
  const all = singles(files).flat();
  return all.flatMap((one, at) => all.slice(at + 1).map((other) => [one, other]));
}

/** Each kind of renamed or deleted file comes back, as when a directory is copied over an earlier copy. */
export function comebacks({ former }: Prepared): Damage[][] {
  return Object.keys(former).map((file) => [{ file, harm: 'comes back' }]);
}

/** Pairs each comeback with each other one, and with each damage to these files. */
export function comebackPairs(prepared: Prepared, files: readonly string[]): Damage[][] {
  const all = comebacks(prepared);
  return all.flatMap(([one], at) =>
    [...all.slice(at + 1), ...singles(files)].map(([other]) => [one, other]),
  );
}

export function isComeback({ harm }: Damage): boolean {
  return harm === 'comes back';
}

export function describe(damages: readonly Damage[]): string {
  return damages.map(({ file, harm }) => `${file}: ${harm}`).join(' + ');
}

export interface Target {
  readonly directory: string;
  readonly archivePath: string;
  readonly makeUnreadable: (path: string, offset: number) => void;
}

/** Applies damages at random places within the used part of their files. */
export function applyDamages(
  all: readonly Damage[],
  { files, former }: Prepared,
  { archivePath, directory, makeUnreadable }: Target,
  random: Random,
): void {
  const damages = all.filter((one) => !isComeback(one));
  const located = damages.map(({ file }) => {
    if (file === archivedLog) return newestPiece(archivePath);
    const { name, older } = files[file];
    return {
      path: join(directory, file === 'open segment' ? openSegmentIn(directory) : name),
      older,
    };
  });
  for (const [name, bytes] of all.filter(isComeback).flatMap(({ file }) => [...former[file]])) {
    if (!existsSync(join(directory, name))) writeFileSync(join(directory, name), bytes);
  }
  for (const [i, { older, path }] of located.entries()) {
    if (!existsSync(path)) continue;
    const bytes = readFileSync(path);
    const at = random.int(0, Math.max(0, usedLength(bytes) - 1));
    // The lowest bit turns a digit into another one.
    const mask = [1, 0x55][random.int(0, 1)];
    if (bytes.length > 0) harms[damages[i].harm]({ path, bytes, at, mask, older, makeUnreadable });
  }
}

/** Returns the length of a file without the zeros at its end. */
export function usedLength(bytes: Buffer): number {
  let length = bytes.length;
  while (length > 0 && bytes[length - 1] === 0) length--;
  return length;
}

function openSegmentIn(directory: string): string {
  const isWritten = (name: string) => readFileSync(join(directory, name))[0] !== 0;
  const open = readdirSync(directory).filter((name) => name.startsWith('open-'));
  return open.find(isWritten) ?? open[0];
}

/** Objects never change, so the one before stands in for an older version. */
function newestPiece(archivePath: string): { path: string; older: Buffer } {
  const directory = join(archivePath, readdirSync(archivePath)[0], 'log');
  const paths = readdirSync(directory)
    .sort()
    .map((name) => join(directory, name));
  return { path: paths.at(-1), older: readFileSync(paths.at(-2)) };
}

/** Counts outcomes by mode, and prints them as comments. */
export class Tally {
  readonly #counts = new Map<string, number>();

  add(outcome: string): void {
    this.#counts.set(outcome, (this.#counts.get(outcome) ?? 0) + 1);
  }

  toString(): string {
    const total = [...this.#counts.values()].reduce((sum, count) => sum + count, 0);
    const parts = [...this.#counts].sort().map(([outcome, count]) => `${outcome} ${count}`);
    return `${total} runs: ${parts.join(', ')}`;
  }
}
