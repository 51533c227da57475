import { symlinkSync } from 'node:fs';
import { basename, join } from 'node:path';
import type { MappedFile } from './mapped-file.ts';

export type Environment = Readonly<Record<string, string | undefined>>;

export interface EnvironmentOptions {
  /** The environment that `dqlited run` was given. */
  readonly environment: Environment;
  readonly files: readonly MappedFile[];
  /** The path of the SQLite extension. */
  readonly extension: string;
  /** Whether the extension registers itself with libsqlite3 through LD_PRELOAD. */
  readonly preload: boolean;
  /** The size of each connection's page cache. */
  readonly cacheBytes: number;
  /** The size at which a transaction's changed pages, and its journal, move to temporary files. */
  readonly bufferBytes: number;
}

/** Returns the program's environment. native-aio/vfs/src/settings.rs reads DQLITED_RUN. */
export function environmentOf(options: EnvironmentOptions, directory: string): Environment {
  const { bufferBytes, cacheBytes, environment, extension, files, preload } = options;
  const settings = [
    join(directory, 'socket'),
    Number(preload),
    cacheBytes,
    bufferBytes,
    ...files.map(({ path }) => path),
    '',
    ...files.filter(({ alias, path }) => alias !== path).map(({ alias }) => alias),
  ];
  const common = { ...environment, DQLITED_EXTENSION: extension, DQLITED_RUN: settings.join('\n') };
  if (!preload) return common;
  const preloaded = /[\s:$]/.test(extension) ? join(directory, basename(extension)) : extension;
  if (preloaded !== extension) symlinkSync(extension, preloaded);
  return { ...common, LD_PRELOAD: [environment.LD_PRELOAD, preloaded].filter(Boolean).join(':') };
}
