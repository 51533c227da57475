import t from 'tap';
import { afterOtherChanges } from '../../src/admin/member-changes.ts';
import { errorTable } from '../../src/base/errors.ts';
import { ClientError } from '../../src/wire/client-error.ts';

t.test('a change that runs out of time behind another reports that one', async (t) => {
  const { message, wire } = errorTable.changeInProgress;
  const deadline = new AbortController();
  let attempts = 0;
  const change = async () => {
    if (++attempts < 3) throw ClientError.ofFailure(wire, message);
    deadline.abort();
    throw new ClientError('timeout', 'the deadline passed');
  };
  await t.rejects(afterOtherChanges(change, deadline.signal), {
    code: 'timeout',
    message: /another membership change/,
  });
  t.equal(attempts, 3);
});
