import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';

/**
 * Expands a leading `~` to the home directory, because the shell doesn't expand it in a
 * configuration file, in an environment variable or after `--flag=`. The caller prefixes any
 * warning with the name of the setting.
 */
export function readPath(text: string): { readonly value: string; readonly warning?: string } {
  if (/^\$\{?\w/.test(text)) {
    return { value: text, warning: `begins with "$", but variables in paths are not expanded` };
  }
  if (text !== '~' && !text.startsWith('~/')) return { value: text };
  // A directory literally named "~" may already hold a server's data, so keep using it.
  if (existsSync(text)) {
    const warning = `is below the directory named "~" in ${process.cwd()}, because that path exists: write ./${text}, or move it`;
    return { value: text, warning };
  }
  return { value: join(homedir(), text.slice(1)) };
}
