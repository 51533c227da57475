import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { messageOf } from '../sql-extensions/user/user-code.ts';

/** How long a second Node.js process may take to find a syntax error. */
const timeoutMs = 10_000;

/** Matches a file's URL or path and a line number, in a stack frame or above a source excerpt. */
const location = /(?:^|\(|at (?:async )?)((?:file:\/\/)?\/[^\n]*?):(\d+)(?::\d+\)?)?$/gm;

/** Describes why the module at `path` failed to load, as `FILE:LINE: MESSAGE` where possible. */
export function locatedFailure(error: unknown, path: string): string {
  const [message = ''] = messageOf(error).split('\n');
  if (!(error instanceof Error)) return message;
  const where =
    missingImport(message) ??
    firstLocation(error.stack ?? '') ??
    (error instanceof SyntaxError ? firstLocation(uncaughtReport(path)) : undefined);
  return where === undefined ? message : `${where}: ${message}`;
}

/** Returns the innermost location outside dqlited's own code, which has no files once it is built. */
function firstLocation(stack: string): string | undefined {
  const own = import.meta.url && fileURLToPath(new URL('..', import.meta.url));
  for (const [, file = '', line] of stack.matchAll(location)) {
    const path = file.startsWith('file:') ? fileURLToPath(file) : file;
    if (own === '' || !path.startsWith(own)) return `${path}:${line}`;
  }
  return undefined;
}

/**
 * Node.js reveals where a module's syntax is wrong only if the error is uncaught. No code runs in
 * the second process, because all imported modules are parsed before the first one is evaluated.
 */
function uncaughtReport(path: string): string {
  const args = ['--import', pathToFileURL(path).href, '--eval', ''];
  return spawnSync(process.execPath, args, { encoding: 'utf8', timeout: timeoutMs }).stderr ?? '';
}

/** For a failed import, Node.js names the importing file, but not the line. */
function missingImport(message: string): string | undefined {
  const [, wanted = '', importer] =
    /^Cannot find \w+ '(.+)' imported from (\/.+)$/.exec(message) ?? [];
  if (importer === undefined) return undefined;
  const name = wanted.startsWith('/') ? wanted.slice(wanted.lastIndexOf('/')) : wanted;
  const lines = readFileSync(importer, 'utf8').split('\n');
  const index = lines.findIndex((line) => /\b(from|import)\b/.test(line) && line.includes(name));
  return index < 0 ? undefined : `${importer}:${index + 1}`;
}
