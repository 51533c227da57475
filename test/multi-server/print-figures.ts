/** Prints a figure with its name. */
export function line(name: string, value: string): void {
  process.stdout.write(`${name.padEnd(16)}${value}\n`);
}

/** Describes measured values: `min 3, median 5, max 9   (5 3 9)` */
export function spread(values: readonly number[]): string {
  const sorted = values.toSorted((a, b) => a - b);
  const median = sorted[Math.floor(sorted.length / 2)];
  return `min ${sorted[0]}, median ${median}, max ${sorted.at(-1)}   (${values.join(' ')})`;
}

/** Runs a function. @returns how long it took, such as `0.25 s` */
export async function secondsOf(run: () => Promise<unknown>): Promise<string> {
  const begin = performance.now();
  await run();
  return `${((performance.now() - begin) / 1000).toFixed(2)} s`;
}
