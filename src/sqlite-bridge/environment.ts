import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { MappedFile } from './mapped-file.ts';
import type { RunDirectory } from './run-directory.ts';

export type Environment = Readonly<Record<string, string | undefined>>;

export interface EnvironmentOptions {
  /** The environment that `dqlited run` was given. */
  readonly environment: Environment;
  readonly files: readonly MappedFile[];
  /** The path of the SQLite extension. */
  readonly extension: string;
  /** Whether the extension registers itself with libsqlite3 through LD_PRELOAD. */
  readonly preload: boolean;
  /** Whether runtimes that have their own SQLite load the extension through their startup hooks. */
  readonly hooks: boolean;
  /** The size of each connection's page cache. */
  readonly cacheBytes: number;
  /** The size at which a transaction's changed pages, and its journal, move to temporary files. */
  readonly bufferBytes: number;
}

/** Returns the program's environment. native-aio/vfs/src/settings.rs reads DQLITED_RUN. */
export function environmentOf(options: EnvironmentOptions, directory: RunDirectory): Environment {
  const { bufferBytes, cacheBytes, environment, files, hooks, preload } = options;
  const settings = [
    join(directory.path, 'socket'),
    Number(preload),
    cacheBytes,
    bufferBytes,
    ...files.map(({ path }) => path),
    '',
    ...files.filter(({ alias, path }) => alias !== path).map(({ alias }) => alias),
  ];
  const extension = directory.shareLibrary(options.extension);
  return {
    ...environment,
    DQLITED_EXTENSION: extension,
    DQLITED_RUN: settings.join('\n'),
    ...(preload && { LD_PRELOAD: preloadList(environment, extension) }),
    ...(hooks && hookVariables(environment, directory)),
  };
}

/** The extension comes last, because sanitizers insist on being first, unless it must precede a SQLite. */
function preloadList({ LD_PRELOAD = '' }: Environment, extension: string): string {
  const entries = LD_PRELOAD.split(/[\s:]/).filter(Boolean);
  const sqlite = entries.findIndex((entry) => /sqlite[^/]*$/.test(entry));
  entries.splice(sqlite < 0 ? entries.length : sqlite, 0, extension);
  return entries.join(':');
}

/** Each hook precedes the user's own, which may already open a database. */
function hookVariables(environment: Environment, directory: RunDirectory): Environment {
  // The build copies the hooks next to the compiled code.
  const source = (name: string) => fileURLToPath(new URL(`hooks/${name}`, import.meta.url));
  const hook = (name: string) => directory.share(source(name));
  const additions = [
    ['NODE_OPTIONS', `--require=${hook('dqlited-node.cjs')}`, ' '],
    ['BUN_OPTIONS', `--preload=${hook('dqlited-bun.cjs')}`, ' '],
    ['RUBYOPT', `-r${hook('dqlited-ruby.rb')}`, ' '],
    // Python writes its cache next to a module, which must not happen in the installation.
    ['PYTHONPATH', dirname(directory.copy(source('sitecustomize.py'))), ':'],
  ] as const;
  return Object.fromEntries(
    additions.map(([name, ours, separator]) => [
      name,
      [ours, environment[name]].filter(Boolean).join(separator),
    ]),
  );
}
