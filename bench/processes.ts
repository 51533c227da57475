import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';

const tickUs = 1_000_000 / Number(execFileSync('getconf', ['CLK_TCK'], { encoding: 'utf8' }));

/** The processor time that all threads of a process have used. */
export function processorUs(processId: number): number {
  return usOf(fieldsOf(`/proc/${processId}/stat`));
}

/** The fields from the third one on. The second one, the name in parentheses, may hold spaces. */
function fieldsOf(path: string): string[] {
  const stat = readFileSync(path, 'utf8');
  return stat.slice(stat.lastIndexOf(')') + 2).split(' ');
}

/** utime and stime are fields 14 and 15. */
function usOf(fields: readonly string[]): number {
  return (Number(fields[11]) + Number(fields[12])) * tickUs;
}

/**
 * Watches the memory of several processes. @param residents read the memory of one process each
 * @returns a function that ends the watch and returns the highest value of each process
 */
export function watchMemory(residents: readonly (() => number)[]): () => readonly number[] {
  const peaks = residents.map((resident) => resident());
  const look = (): void => {
    for (const [i, resident] of residents.entries()) peaks[i] = Math.max(peaks[i] ?? 0, resident());
  };
  const timer = setInterval(look, 100);
  return () => {
    clearInterval(timer);
    look();
    return peaks;
  };
}
