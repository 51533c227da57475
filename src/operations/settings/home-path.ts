import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';

/**
 * A path in which `~` at the start stands for the home directory. No shell expands it in a file, in a variable, or behind `--flag=`.
 * The warning continues a sentence that begins with the name of the setting.
 */
export function readPath(text: string): { readonly value: string; readonly warning?: string } {
  if (/^\$\{?\w/.test(text)) {
    return { value: text, warning: `begins with "$", but variables in paths are not replaced` };
  }
  if (text !== '~' && !text.startsWith('~/')) return { value: text };
  // A server may have its data there.
  if (existsSync(text)) {
    const warning = `is below the directory named "~" in ${process.cwd()}, because that path exists: write ./${text}, or move it`;
    return { value: text, warning };
  }
  return { value: join(homedir(), text.slice(1)) };
}
