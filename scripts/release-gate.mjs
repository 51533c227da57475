/**
 * The first step of `npm run release`. Fails unless the commit has passed every test. With the
 * argument `run` or `nightly`, it checks only that run.
 */
import { fileURLToPath } from 'node:url';
import { releaseObstacle } from './runner/passed-runs.mjs';

const runs = process.argv.length > 2 ? process.argv.slice(2) : undefined;
const obstacle = releaseObstacle(fileURLToPath(new URL('..', import.meta.url)), runs);
if (obstacle !== undefined) {
  process.stderr.write(
    `dqlited: ${obstacle}\nTo build the same files for your own use, run: npm run package\n`,
  );
  process.exitCode = 1;
}
