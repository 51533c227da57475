/** Prints a labelled measurement. */
export function line(name: string, value: string): void {
  process.stdout.write(`${name.padEnd(16)}${value}\n`);
}
