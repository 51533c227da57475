import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

/** The contents of files, keyed by their paths within a folder. */
export type Files = Record<string, string | Buffer>;

/** Adds files to a folder, and returns its path. */
export function writeFolder(directory: string, files: Files): string {
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), content);
  }
  return directory;
}

/** Returns a journal of drizzle-kit that lists the given files, named without their extension. */
export function journalOf(...tags: string[]): Files {
  const entries = tags.map((tag, idx) => ({
    idx,
    version: '6',
    when: idx + 1,
    tag,
    breakpoints: true,
  }));
  return { 'meta/_journal.json': JSON.stringify({ version: '7', dialect: 'sqlite', entries }) };
}

/** The file by which a folder is Prisma's. */
export const prismaLock: Files = { 'migration_lock.toml': 'provider = "sqlite"\n' };

/** Returns an `atlas.sum` that lists the given files, with hashes that mean nothing. */
export function atlasSumOf(...names: string[]): Files {
  return { 'atlas.sum': ['h1:AA==', ...names.map((name) => `${name} h1:AA==`), ''].join('\n') };
}
