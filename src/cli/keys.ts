import type { Terminal } from './output/terminal.ts';

/** What Ctrl-C is while a program reads single keys. */
export const CTRL_C = '\u0003';

/** Calls `press` for each key, if the input is a terminal. Returns the function that gives the terminal back. */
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
