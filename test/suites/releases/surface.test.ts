// Plan: long

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { surface } from '../../../scripts/releases/surface.ts';
import { releases } from '../../support/releases.ts';

const offered = new Set(surface());

/**
 * The only exceptions to the rule that the public interface never breaks: items that commit
 * bad6df6a offered and that commit 716d5f07 removed or changed. Nothing else may ever be added
 * here.
 */
const contradicted = [
  // Parameters that cannot be decoded now produce different errors.
  'error bindParameters 1',
  // These two members were only meant to be called by `transaction()` itself.
  'member dqlited Transaction.end',
  'member dqlited Transaction.failure',
  // Dates and booleans require the `declaredTypes` option.
  'type-has dqlited ColumnValue Date',
  'type-has dqlited ColumnValue false',
  'type-has dqlited ColumnValue true',
];

for (const { commit, directory } of releases()) {
  t.test(`each command, flag, variable, route, metric and export of ${commit} is there`, (t) => {
    const promised = readFileSync(join(directory, 'surface.txt'), 'utf8').trimEnd().split('\n');
    t.strictSame(
      promised.filter((line) => !offered.has(line) && !contradicted.includes(line)),
      [],
    );
    t.end();
  });
}
