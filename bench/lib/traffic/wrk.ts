import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';

/** A request that reads one row. `%d` in `body` is the placeholder for the key. */
interface HttpRead {
  readonly path: string;
  readonly body: string;
}

const readRow = '"SELECT text FROM data WHERE id = ?"';
export const plainRead: HttpRead = { path: '/bench', body: `{"sql":${readRow},"args":[%d]}` };

/**
 * Reads random rows with `wrk`.
 * @throws Error if a request fails
 */
export async function runWrk(
  address: string,
  { body, path }: HttpRead,
  clients: number,
  seconds: number,
): Promise<{ operations: number; perSecond: number }> {
  const script = join(import.meta.dirname, '../../results/wrk.lua');
  writeFileSync(script, wrkScript(body));
  const args = ['-t1', `-c${clients}`, `-d${seconds}`, '-s', script, `http://${address}${path}`];
  const { stdout } = await promisify(execFile)('wrk', args);
  if (/Non-2xx|Socket errors/.test(stdout)) throw new Error(stdout);
  return {
    operations: Number(/(\d+) requests in/.exec(stdout)?.[1]),
    perSecond: Number(/Requests\/sec: +(\S+)/.exec(stdout)?.[1]),
  };
}

/** Returns a `wrk` script that builds the requests for all keys before the measurement starts. */
function wrkScript(body: string): string {
  return `local requests = {}
function init()
  local headers = { ["Content-Type"] = "application/json" }
  for id = 1, 10000 do requests[id] = wrk.format("POST", nil, headers, string.format('${body}', id)) end
end
function request() return requests[math.random(#requests)] end
`;
}
