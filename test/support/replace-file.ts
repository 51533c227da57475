import { renameSync, writeFileSync } from 'node:fs';

/**
 * Writes a file atomically. Use it for files that a running server reads: `writeFileSync` truncates
 * first, so the server could see an empty file.
 */
export function replaceFile(path: string, content: string): void {
  const temporary = `${path}.new`;
  writeFileSync(temporary, content);
  renameSync(temporary, path);
}
