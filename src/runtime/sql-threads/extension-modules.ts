import { createHash } from 'node:crypto';
import { readFileSync, realpathSync } from 'node:fs';
import { basename } from 'node:path';
import { pathToFileURL } from 'node:url';
import { UsageError } from '../../base/errors.ts';
import type { Extension } from '../../base/extension-api.ts';
import { type Definition, definitionsOf } from '../../sql-extensions/user/definitions.ts';
import { messageOf } from '../../sql-extensions/user/user-code.ts';
import { importModule } from '../process/compiled-code.ts';
import { locatedFailure } from './failure-location.ts';

/** An `--extension` as the main thread has loaded it. It can be passed between threads. */
export interface ExtensionModule {
  /** The file's name as the operator gave it, without its directory. */
  readonly name: string;
  /** Links are resolved, so that a deployment that moves one does not affect a running server. */
  readonly path: string;
  /** Identifies the file's content, but not that of the files that it imports. */
  readonly digest: string;
  /** The definitions, with `true` in place of each piece of code. */
  readonly outline: readonly Readonly<Record<string, unknown>>[];
}

export interface LoadedExtensions {
  readonly modules: readonly ExtensionModule[];
  readonly definitions: readonly Definition[];
}

/**
 * Imports and runs the extensions, in order.
 * @throws UsageError that names the file and the line
 */
export async function loadExtensions(files: readonly string[]): Promise<LoadedExtensions> {
  const modules: ExtensionModule[] = [];
  const definitions: Definition[] = [];
  for (const file of files) {
    const { digest, path } = identify(file);
    const own = await run(path).catch((error: unknown) => {
      throw new UsageError(`--extension ${file} cannot be loaded: ${locatedFailure(error, path)}`);
    });
    modules.push({ name: basename(file), path, digest, outline: outlineOf(own) });
    definitions.push(...own);
  }
  return { modules, definitions };
}

/**
 * Loads the main thread's extensions on an SQL thread, which may start long after the server. If
 * two threads ran different code, they could corrupt an index. So if an extension has changed or
 * fails to load, the thread gets definitions that fail each statement that calls them.
 */
export async function reloadExtensions(modules: readonly ExtensionModule[]): Promise<Definition[]> {
  const definitions: Definition[] = [];
  for (const { digest, name, outline, path } of modules) {
    try {
      if (identify(path).digest !== digest) throw new Error('the file has changed');
      const own = await run(path);
      if (JSON.stringify(outlineOf(own)) !== JSON.stringify(outline)) {
        throw new Error('its definitions have changed');
      }
      definitions.push(...own);
    } catch (error) {
      const fail = (): never => {
        throw new Error(
          `the extension ${name} cannot be loaded on an SQL thread (${messageOf(error)}): restart the server`,
        );
      };
      definitions.push(...outline.map((one) => replacingCode(one, fail) as unknown as Definition));
    }
  }
  return definitions;
}

/** Returns a short hash by which operators can tell versions of a file apart. */
export function shortDigest(content: Uint8Array): string {
  return createHash('sha256').update(content).digest('hex').slice(0, 12);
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
  return definitions.map((one) => replacingCode(one, true));
}

function replacingCode(definition: object, replacement: unknown): Record<string, unknown> {
  return Object.fromEntries(
    Object.entries(definition).map(([key, value]) => [
      key,
      codeKeys.has(key) && value !== undefined ? replacement : value,
    ]),
  );
}
