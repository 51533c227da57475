import {
  cpSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import type { Patch } from './list.ts';

const root = join(import.meta.dirname, '../../..');

/**
 * Returns the text of a source file with a patch applied.
 * @throws Error if the patch no longer fits the file
 */
export function patched({ file, from, to }: Patch): string {
  const parts = readFileSync(join(root, file), 'utf8').split(from);
  if (parts.length !== 2) throw new Error(`${file} must contain "${from}" exactly once`);
  return parts.join(to);
}

/** Builds this checkout in the directory `target`, with patches to different files. */
export async function buildVariant(target: string, patches: readonly Patch[]): Promise<void> {
  // The build caches its slowest step by path, so all variants are built in the same place.
  const directory = join(target, '../build');
  const copied = ['src', 'bin', 'package.json', 'package-lock.json', 'tsconfig.json'];
  mkdirSync(directory, { recursive: true });
  for (const path of copied) cpSync(join(root, path), join(directory, path), { recursive: true });
  for (const path of ['node_modules', 'native-aio', 'scripts']) {
    symlinkSync(join(root, path), join(directory, path));
  }
  for (const patch of patches) writeFileSync(join(directory, patch.file), patched(patch));
  const { compile } = await import(join(root, 'scripts/build.mjs'));
  await compile(directory, join(directory, 'dist/js'));
  // Without sources, the program runs as if it were installed.
  rmSync(join(directory, 'src'), { recursive: true });
  renameSync(directory, target);
}
