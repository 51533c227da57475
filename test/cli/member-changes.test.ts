import t from 'tap';
import { ClientError } from '../../packages/client/src/internal.ts';
import { afterOtherChanges } from '../../src/admin/member-changes.ts';
import { errorTable } from '../../src/base/errors.ts';

t.test('a change that runs out of time behind another reports that one', async (t) => {
  const { message } = errorTable.changeInProgress;
  const deadline = new AbortController();
  let attempts = 0;
  const change = async () => {
    deadline.signal.throwIfAborted();
    if (++attempts === 2) deadline.abort();
    throw new ClientError('refused', message);
  };
  await t.rejects(afterOtherChanges(change, deadline.signal), { message });
  t.equal(attempts, 2);
});
