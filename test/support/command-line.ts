import { PassThrough, Readable } from 'node:stream';
import { run } from '../../src/cli/main.ts';
import { bufferedText } from './buffered-text.ts';

/**
 * Runs a `dqlited` command in this process, without a terminal. Returns its exit code and output.
 */
export async function dqlited(
  args: readonly string[],
  variables: Readonly<Record<string, string>> = {},
): Promise<{ code: number; out: string; err: string }> {
  // Nothing reads the output until the command ends, so the streams must never exert backpressure.
  const unlimited = { highWaterMark: 2 ** 30 };
  const [out, err] = [new PassThrough(unlimited), new PassThrough(unlimited)];
  // A command that lacks credentials for S3 must not ask the machine's metadata service.
  const environment = { AWS_EC2_METADATA_DISABLED: 'true', ...variables };
  const code = await run(args, { in: Readable.from(['']), out, err, environment });
  return { code, out: bufferedText(out), err: bufferedText(err) };
}

/** Like `dqlited`, but returns only the standard output, and throws if the command fails. */
export async function dqlitedOutput(args: readonly string[]): Promise<string> {
  const { code, err, out } = await dqlited(args);
  if (code !== 0) throw new Error(`dqlited ${args.join(' ')}: ${err}`);
  return out;
}
