import { createHash } from 'node:crypto';
import { existsSync, readFileSync, realpathSync } from 'node:fs';
import { createRequire } from 'node:module';
import { basename, dirname, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { UsageError } from '../base/errors.ts';
import type { Extension } from '../base/extension-api.ts';
import { importModule } from '../runtime/process/compiled-code.ts';
import {
  type Definition,
  definitionsOf,
  type UserCode,
} from '../sql-extensions/user/definitions.ts';
import { messageOf } from '../sql-extensions/user/user-code.ts';
import { type DataFile, type DataFiles, recordingReads, repeatingReads } from './data-files.ts';
import { locatedFailure } from './failure-location.ts';
import { type ModuleSources, recordSources, restoreSources } from './module-sources.ts';

/** An `--extension` as it was at startup. It can be passed between threads. */
export interface ExtensionModule {
  /** The file's name as the operator gave it, without its directory. */
  readonly name: string;
  /** The file's directory as the operator gave it. */
  readonly directory: string;
  /** The file, with links resolved as Node.js resolves them. */
  readonly path: string;
  /** Identifies the file's content, but not that of the files that it imports. */
  readonly digest: string;
  /**
   * The digests of the CommonJS files that this module and the earlier ones have loaded, by path.
   * Unlike ES modules, each thread has to read these again.
   */
  readonly required: Readonly<Record<string, string>>;
  /** The definitions, with `true` in place of each piece of code. */
  readonly outline: readonly Readonly<Record<string, unknown>>[];
  /** If set, the thread does not try to load the module, for this reason. */
  readonly failure?: string;
}

export interface LoadedExtensions {
  readonly modules: readonly ExtensionModule[];
  readonly sources: ModuleSources;
  readonly dataFiles: DataFiles;
}

/**
 * A word of shared memory that holds the position of the module whose code a thread is running,
 * counted from 1, or 0. It tells the main thread which one has hung or ended the thread. A second
 * word is 1 if the current statement has run users' C code.
 */
export type RunningModule = Int32Array;

/**
 * Imports and runs the extensions for the first time, in order.
 * @throws UsageError that names the file and the line
 */
export async function loadExtensions(
  files: readonly string[],
  running: RunningModule,
): Promise<LoadedExtensions & { definitions: Definition[] }> {
  const modules: ExtensionModule[] = [];
  const definitions: Definition[] = [];
  const recorded = files.length === 0 ? undefined : await recordSources();
  // Every `require` of a thread has the same cache.
  const { cache } = createRequire(process.execPath);
  const ours = new Set(Object.keys(cache));
  const dataFiles: Record<string, DataFile> = {};
  for (const file of files) {
    const { digest, path } = identify(file);
    running[0] = modules.length + 1;
    const own = await recordingReads(dataFiles, () => run(path)).catch((error: unknown) => {
      throw new UsageError(`--extension ${file} cannot be loaded: ${locatedFailure(error, path)}`);
    });
    const directory = dirname(resolve(file));
    const theirs = Object.keys(cache).filter((one) => !ours.has(one));
    const required = Object.fromEntries(theirs.map((one) => [one, digestOf(one)]));
    const outline = outlineOf(own);
    modules.push({ name: basename(file), directory, path, digest, required, outline });
    definitions.push(...own);
  }
  running[0] = 0;
  return { modules, definitions, dataFiles, sources: recorded?.() ?? { files: {}, imports: {} } };
}

/**
 * Loads the extensions on an SQL thread. If one fails to load, the thread gets definitions that fail
 * each statement that calls them.
 * @param onFailure called with each such statement
 * @param stopped the positions of the modules whose timer had to be stopped, which then fail too
 */
export async function reloadExtensions(
  loaded: LoadedExtensions,
  running: RunningModule,
  onFailure: () => void,
  stopped: ReadonlySet<number>,
): Promise<Definition[]> {
  const { dataFiles, modules, sources } = loaded.modules.reduce(followLink, loaded);
  const definitions: Definition[] = [];
  await restoreSources(sources);
  for (const [index, { failure, name, outline, path, required }] of modules.entries()) {
    running[0] = index + 1;
    try {
      if (failure !== undefined) throw new Error(failure);
      // Two versions of one function or collation would corrupt an index.
      for (const [file, digest] of Object.entries(required)) {
        if (digestOf(file) !== digest)
          throw new Error(`${file} has changed, so restart the server`);
      }
      const own = await repeatingReads(dataFiles, () => run(path));
      if (JSON.stringify(outlineOf(own)) !== JSON.stringify(outline)) {
        throw new Error('its definitions have changed');
      }
      const announced =
        (code: UserCode): UserCode =>
        (...values) => {
          if (stopped.has(index + 1)) {
            onFailure();
            throw new Error(`a timer of the extension ${name} did not return`);
          }
          running[0] = index + 1;
          try {
            return code(...values);
          } finally {
            running[0] = 0;
          }
        };
      definitions.push(...own.map((one) => replacingCode(one, announced) as unknown as Definition));
    } catch (error) {
      const fail = (): never => {
        onFailure();
        throw new Error(
          `the extension ${name} cannot be loaded on an SQL thread: ${messageOf(error)}`,
        );
      };
      definitions.push(
        ...outline.map((one) => replacingCode(one, () => fail) as unknown as Definition),
      );
    }
  }
  running[0] = 0;
  return definitions;
}

/**
 * If a module's directory is gone, as after the update of a ConfigMap, moves the module to the
 * directory that the operator named, where it finds the data files and packages beside it.
 */
function followLink(
  loaded: LoadedExtensions,
  { directory, path }: ExtensionModule,
): LoadedExtensions {
  const gone = dirname(path);
  if (existsSync(gone)) return loaded;
  const moved = <Value>(value: Value, from: string, to: string): Value =>
    JSON.parse(JSON.stringify(value).replaceAll(`${from}/`, () => `${to}/`));
  return {
    modules: moved(loaded.modules, gone, directory),
    dataFiles: Object.fromEntries(
      Object.entries(loaded.dataFiles).map(([file, recorded]) => [
        moved(file, gone, directory),
        recorded,
      ]),
    ),
    sources: moved(loaded.sources, pathToFileURL(gone).href, pathToFileURL(directory).href),
  };
}

/** Returns a short hash by which operators can tell versions of a file apart. */
export function shortDigest(content: Uint8Array): string {
  return createHash('sha256').update(content).digest('hex').slice(0, 12);
}

function digestOf(path: string): string {
  return existsSync(path) ? shortDigest(readFileSync(path)) : '';
}

function identify(file: string): { path: string; digest: string } {
  try {
    const path = realpathSync(file);
    return { path, digest: shortDigest(readFileSync(path)) };
  } catch (error) {
    throw new UsageError(`--extension ${file} cannot be read: ${messageOf(error).split(',')[0]}`);
  }
}

async function run(path: string): Promise<Definition[]> {
  const { default: extension } = await importModule(pathToFileURL(path).href);
  if (typeof extension === 'function') return definitionsOf(extension as Extension);
  throw new Error('its default export must be a function, as in `export default (sqlite) => {…}`');
}

const codeKeys: ReadonlySet<string> = new Set([
  'compare',
  'inverse',
  'result',
  'run',
  'start',
  'step',
]);

function outlineOf(definitions: readonly Definition[]): ExtensionModule['outline'] {
  return definitions.map((one) => replacingCode(one, () => true));
}

function replacingCode(
  definition: object,
  replace: (code: UserCode) => unknown,
): Record<string, unknown> {
  return Object.fromEntries(
    Object.entries(definition).map(([key, value]) => [
      key,
      codeKeys.has(key) && value !== undefined ? replace(value) : value,
    ]),
  );
}
