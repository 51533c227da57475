/**
 * Builds and starts the test clock (test/support/machine-clock), which keeps a slow, busy or stalled
 * machine from triggering timeouts and elections in tests that run real processes.
 */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdtempSync, rmSync } from 'node:fs';
import { cpus, tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';

const sources = fileURLToPath(new URL('../../test/support/machine-clock', import.meta.url));

/**
 * @typedef {object} TestClock
 * @property {string} library Processes follow the clock if this path is in their LD_PRELOAD.
 * @property {number} processId The process that drives the clock.
 * @property {() => Promise<number>} stop Resolves to the milliseconds by which it fell behind.
 */

/**
 * @param {{ cpuCount?: number, diskProbe?: string }} [machine] the number of CPUs, and a file to
 * create on the disk that the tests use
 * @returns {Promise<TestClock>}
 * @throws Error if this machine cannot build or run the clock
 */
export async function startTestClock({ cpuCount = cpus().length || 1, diskProbe } = {}) {
  if (process.platform !== 'linux') throw new Error('it needs Linux');
  const directory = mkdtempSync(join(tmpdir(), 'dqlited-clock-'));
  const remove = () => rmSync(directory, { recursive: true, force: true });
  try {
    // Some tests run servers as another user.
    chmodSync(directory, 0o755);
    const library = compile(directory, 'preload.c', 'clock.so', ['-shared', '-fPIC', '-ldl']);
    const program = compile(directory, 'driver.c', 'driver', ['-pthread']);
    // The driver is detached so that it outlasts Ctrl+C, and releases the clock when we exit.
    const driver = spawn(program, [String(cpuCount), diskProbe ?? join(directory, 'probe')], {
      stdio: ['pipe', 'pipe', 'inherit'],
      detached: true,
    });
    await once(driver, 'spawn');
    const lines = createInterface({ input: driver.stdout })[Symbol.asyncIterator]();
    if ((await lines.next()).done) throw new Error('its driver did not start');
    const stop = async () => {
      remove();
      driver.stdin.end();
      return Number((await lines.next()).value);
    };
    return { library, processId: driver.pid, stop };
  } catch (error) {
    remove();
    throw error;
  }
}

/**
 * Compiles a C file into `directory`, and returns the path of the result. The location of the clock's
 * shared memory is compiled in, so that a process needs no variable besides LD_PRELOAD.
 * @param {string} directory
 * @param {string} source
 * @param {string} name
 * @param {readonly string[]} flags
 * @returns {string}
 */
function compile(directory, source, name, flags) {
  const output = join(directory, name);
  const clockFile = `-DCLOCK_FILE="/dev/shm/${basename(directory)}"`;
  const args = [
    '-O2',
    '-Wall',
    '-Wextra',
    clockFile,
    '-o',
    output,
    join(sources, source),
    ...flags,
  ];
  const { error, status, stderr } = spawnSync('cc', args, { encoding: 'utf8' });
  if (error !== undefined) throw new Error('it needs a C compiler');
  if (status !== 0) throw new Error(`${source} did not compile: ${stderr}`);
  return output;
}
