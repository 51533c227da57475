import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { surface } from '../../scripts/releases/surface.ts';
import { releases } from '../support/releases.ts';

const offered = new Set(surface());

/** The lines of bad6df6a that 716d5f07 has contradicted. Nothing else may ever be added here. */
const contradicted = [
  // Parameters that cannot be decoded have other errors.
  'error bindParameters 1',
  // `transaction()` called these two itself.
  'member dqlited Transaction.end',
  'member dqlited Transaction.failure',
  // Dates and booleans come with the option `declaredTypes`.
  'type-has dqlited ColumnValue Date',
  'type-has dqlited ColumnValue false',
  'type-has dqlited ColumnValue true',
];

for (const { commit, folder } of releases()) {
  t.test(`each command, flag, variable, route, metric and export of ${commit} is there`, (t) => {
    const promised = readFileSync(join(folder, 'surface.txt'), 'utf8').trimEnd().split('\n');
    t.strictSame(
      promised.filter((line) => !offered.has(line) && !contradicted.includes(line)),
      [],
    );
    t.end();
  });
}
