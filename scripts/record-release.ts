/**
 * `npm run record-release` records the current commit's stored formats in test/fixtures/releases/.
 * Every later release must open them.
 */
import { execFileSync } from 'node:child_process';
import { cpSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { packageVersion } from '../src/runtime/process/package-version.ts';
import { directoryUntilExit, program } from '../test/support/daemon.ts';
import { releases, releasesDirectory } from '../test/support/releases.ts';
import { recordStoredData } from './releases/stored-data.ts';

function git(...args: string[]): string {
  return execFileSync('git', args, { cwd: import.meta.dirname, encoding: 'utf8' }).trim();
}

function refuse(why: string): never {
  process.stderr.write(`dqlited: ${why}\n`);
  process.exit(1);
}

const version = packageVersion();
const earlier = releases().find((release) => release.version === version);
if (earlier !== undefined) {
  refuse(`${earlier.commit} is version ${version} already: give this release its own number`);
}
if (git('status', '--porcelain') !== '') refuse('a release is a commit: commit the changes first');

// Record into a temporary directory, so that a failure leaves no partial fixtures.
const fresh = directoryUntilExit();
await recordStoredData(program, fresh);
writeFileSync(join(fresh, 'version'), `${version}\n`);
const directory = join(releasesDirectory, git('rev-parse', '--short=8', 'HEAD'));
cpSync(fresh, directory, { recursive: true });
process.stdout.write(`${directory}\n`);
