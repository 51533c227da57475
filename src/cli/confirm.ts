import { createInterface } from 'node:readline';
import type { Terminal } from './output/terminal.ts';

/** Warns of what is about to happen to a database, and returns whether the user types its name. */
export async function confirmsByName(
  terminal: Terminal,
  warning: string,
  name: string,
): Promise<boolean> {
  const lines = createInterface({ input: terminal.in, output: terminal.err });
  try {
    const typed = await new Promise<string>((resolve) => {
      lines.once('close', () => resolve(''));
      lines.question(`${warning} Type its name to go on: `, resolve);
    });
    return typed === name;
  } finally {
    lines.close();
  }
}
