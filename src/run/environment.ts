import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { MappedFile } from './mapped-file.ts';
import type { RunDirectory } from './run-directory.ts';

export type Environment = Readonly<Record<string, string | undefined>>;

export interface EnvironmentOptions {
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

/** Adds our variables to the program's environment. native-aio/vfs/src/settings.rs reads DQLITED_RUN. */
export function environmentOf(
  environment: Environment,
  options: EnvironmentOptions,
  directory: RunDirectory,
): Environment {
  const { bufferBytes, cacheBytes, files, hooks, preload } = options;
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
    DQLITED_HOOKS: undefined,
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

/**
 * Each hook precedes the user's own, which may already open a database. If a script replaces one of
 * these variables, native-aio/vfs/src/hooks.rs adds the hook again, in a process that has the symbol.
 */
function hookVariables(environment: Environment, directory: RunDirectory): Environment {
  // The build copies the hooks next to the compiled code.
  const source = (name: string) => fileURLToPath(new URL(`hooks/${name}`, import.meta.url));
  const hook = (name: string) => directory.share(source(name));
  // Python writes its cache next to a module, which must not happen in the installation.
  const site = dirname(directory.copy(source('sitecustomize.py')));
  const additions = [
    ['napi_create_function', 'NODE_OPTIONS', ' ', `--require=${hook('dqlited-node.cjs')}`],
    ['napi_create_function', 'BUN_OPTIONS', ' ', `--preload=${hook('dqlited-bun.mjs')}`],
    // `bun run` reads bunfig.toml after its flags, and lets that file's preloads replace theirs. With
    // an empty --config, Bun reads the same file first, and keeps both. A later --config still counts.
    ['napi_create_function', 'BUN_OPTIONS', ' ', '--config='],
    ['ruby_init', 'RUBYOPT', ' ', `-r${hook('dqlited-ruby.rb')}`],
    ['Py_IsInitialized', 'PYTHONPATH', ':', site],
  ] as const;
  const variables: Record<string, string> = {};
  for (const [, name, separator, ours] of additions)
    variables[name] = [ours, variables[name] ?? environment[name]].filter(Boolean).join(separator);
  return {
    ...variables,
    DQLITED_HOOKS: additions.map((fields) => fields.join('\t')).join('\n'),
  };
}
