import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import type { Test } from 'tap';

const execute = promisify(execFile);
let made = 0;

/**
 * Creates a network namespace for each IP address, and returns their names. The namespaces can
 * reach only each other, and are removed when the test ends.
 */
export async function isolatedNetworks(t: Test, addresses: readonly string[]): Promise<string[]> {
  const prefix = `dqlited-${process.pid}-${made++}`;
  const hub = `${prefix}-switch`;
  const names = addresses.map((_, at) => `${prefix}-${at}`);
  const ip = (line: string) => execute('ip', line.split(' '));
  for (const name of [hub, ...names]) {
    await ip(`netns add ${name}`);
    t.teardown(() => ip(`netns delete ${name}`));
  }
  await ip(`-n ${hub} link add bridge type bridge`);
  await ip(`-n ${hub} link set bridge up`);
  for (const [at, name] of names.entries()) {
    await ip(`-n ${name} link add eth0 type veth peer name port${at} netns ${hub}`);
    await ip(`-n ${hub} link set port${at} master bridge up`);
    await ip(`-n ${name} address add ${addresses[at]}/24 dev eth0`);
    for (const device of ['lo', 'eth0']) await ip(`-n ${name} link set ${device} up`);
  }
  return names;
}
