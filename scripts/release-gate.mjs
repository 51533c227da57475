/** The first step of `npm run release`. Fails unless the commit has passed every test. */
import { fileURLToPath } from 'node:url';
import { releaseObstacle } from './runner/passed-runs.mjs';

const obstacle = releaseObstacle(fileURLToPath(new URL('..', import.meta.url)));
if (obstacle !== undefined) {
  process.stderr.write(
    `dqlited: ${obstacle}\nTo build the same files for your own use, run: npm run package\n`,
  );
  process.exitCode = 1;
}
