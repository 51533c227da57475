import { PassThrough, Readable } from 'node:stream';
import { run } from '../../src/cli/main.ts';

/**
 * Runs `dqlited sql` in this process. `input` is its stdin: either one string, or chunks that may
 * arrive slowly.
 */
export async function sqlCommand(servers, args, input = '') {
  const [out, err] = [new PassThrough(), new PassThrough()];
  const written = { out: [], err: [] };
  out.on('data', (chunk) => written.out.push(chunk));
  err.on('data', (chunk) => written.err.push(chunk));
  const isWhole = typeof input === 'string' || Buffer.isBuffer(input);
  // If `input` is a sequence of chunks, the command pulls them on demand, so it receives each chunk
  // only after it has run the previous one.
  const stdin = isWhole ? Readable.from([input]) : input;
  const code = await run(['sql', '-s', servers, ...args], { in: stdin, out, err, environment: {} });
  return { code, out: String(Buffer.concat(written.out)), err: String(Buffer.concat(written.err)) };
}
