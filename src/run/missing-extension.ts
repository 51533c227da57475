// Finds out why a process has read a placeholder instead of opening the database in the cluster.

import { basename } from 'node:path';
import { quotedText } from '../base/sql-names.ts';
import { descendantWithOpenFile } from '../runtime/native/linux-system.ts';
import type { EnvironmentOptions } from './environment.ts';

type Options = Pick<EnvironmentOptions, 'extension' | 'hooks' | 'preload'>;

const keepPreload = 'LD_PRELOAD="$LD_PRELOAD:LIBRARY"';

/** Returns the cause, and the line that fixes it. */
export function whyExtensionIsMissing(path: string, options: Options): string {
  const load = `before it opens the database, it must enable extensions on any connection and run SELECT load_extension(${quotedText(options.extension)}), which is the path that \`dqlited run --print-extension\` prints`;
  const flag = options.preload ? !options.hooks && '--no-hooks' : '--no-preload';
  if (flag) return `${flag} has kept the extension out: remove that flag. Otherwise, ${load}`;
  const reader = descendantWithOpenFile(path);
  if (reader === undefined) {
    return `a script has cleared its environment or replaced LD_PRELOAD (write ${keepPreload}), or it has its own copy of SQLite: ${load}`;
  }
  const { environment, maps, name } = reader;
  if (!environment.some((entry) => entry.startsWith('DQLITED_RUN='))) {
    return `${name} was started with a cleared environment: put \`dqlited run\` after the command that clears it, such as sudo or env -i`;
  }
  const extension = basename(options.extension);
  if (!environment.some((entry) => entry.startsWith('LD_PRELOAD=') && entry.includes(extension)))
    return `${name} was started with another LD_PRELOAD: write ${keepPreload}`;
  if (/^bun(\.exe)? /.test(name)) {
    return `${name} runs the preloads of bunfig.toml before it loads the extension: start the first of them with new Database(':memory:').loadExtension(process.env.DQLITED_EXTENSION). Otherwise, ${load}`;
  }
  return maps.includes('/libsqlite3.so')
    ? `${name} has asked for a specific VFS, or has its own copy of SQLite: remove vfs= from its URI. Otherwise, ${load}`
    : `${name} has its own copy of SQLite: link it with libsqlite3 (in Go, -tags libsqlite3). Otherwise, ${load}`;
}
