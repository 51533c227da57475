import { createInterface } from 'node:readline';
import type { Terminal } from './output/terminal.ts';

/** Prints a warning, and returns true if the user confirms by typing the database's name. */
export async function confirmsByName(
  terminal: Terminal,
  warning: string,
  name: string,
): Promise<boolean> {
  const lines = createInterface({ input: terminal.in, output: terminal.err });
  try {
    const typed = await new Promise<string>((resolve) => {
      lines.once('close', () => resolve(''));
      lines.question(`${warning} Type its name to confirm: `, resolve);
    });
    return typed === name;
  } finally {
    lines.close();
  }
}
