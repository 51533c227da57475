import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';

const tickUs = 1_000_000 / Number(execFileSync('getconf', ['CLK_TCK'], { encoding: 'utf8' }));

/** Returns the total CPU time of all threads of a process. */
export function cpuTimeUs(processId: number): number {
  return usOf(fieldsOf(`/proc/${processId}/stat`));
}

/** Like `cpuTimeUs`, but finer than a clock tick. It leaves out the threads that have exited. */
export function preciseCpuTimeUs(processId: number): number {
  const tasks = `/proc/${processId}/task`;
  let sum = 0;
  for (const task of readdirSync(tasks)) {
    try {
      sum += Number.parseInt(readFileSync(`${tasks}/${task}/schedstat`, 'utf8'), 10) / 1000;
    } catch (error) {
      if (existsSync(`${tasks}/${task}`)) throw error;
    }
  }
  return sum;
}

/** Like `preciseCpuTimeUs`, for the main thread alone. */
export function mainThreadCpuTimeUs(processId: number): number {
  return Number.parseInt(readFileSync(`/proc/${processId}/schedstat`, 'utf8'), 10) / 1000;
}

/**
 * Returns the fields of a /proc/PID/stat file, starting with the third. The second field is the
 * process name in parentheses, which may contain spaces, so the line is split only after it.
 */
function fieldsOf(path: string): string[] {
  const stat = readFileSync(path, 'utf8');
  return stat.slice(stat.lastIndexOf(')') + 2).split(' ');
}

/**
 * Returns a process's user plus system CPU time, in microseconds. These are fields 14 and 15 of
 * /proc/PID/stat. Since `fields` starts at field 3, they are at indexes 11 and 12.
 */
function usOf(fields: readonly string[]): number {
  return (Number(fields[11]) + Number(fields[12])) * tickUs;
}

/**
 * Samples the memory use of several processes.
 * @param residents one function per process, which returns its resident memory
 * @returns a function that stops sampling and returns each process's peak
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
