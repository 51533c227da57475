import type { Terminal } from './output/terminal.ts';

/** The character that Ctrl-C produces in raw mode. */
export const ctrlC = '\u0003';

/**
 * Calls `press` for each keystroke if stdin is a terminal. Returns a function that restores the
 * terminal.
 */
export function readKeys({ in: input }: Terminal, press: (key: string) => void): () => void {
  if (input.isTTY !== true) return () => {};
  const take = (bytes: Buffer): void => {
    for (const key of bytes.toString()) press(key);
  };
  input.setRawMode?.(true);
  input.on('data', take).resume();
  return () => {
    input.off('data', take).pause();
    input.setRawMode?.(false);
  };
}
