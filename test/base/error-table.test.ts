import t from 'tap';
import { type ErrorName, errorNameOf, errorTable } from '../../src/base/error-table.ts';
import { DqliteError } from '../../src/base/errors.ts';
import { ClientError } from '../../src/wire/client-error.ts';

t.test('every error of the table has its name again after it has crossed the wire', async (t) => {
  for (const name of Object.keys(errorTable) as ErrorName[]) {
    const sent = [DqliteError.of(name, 'a detail'), DqliteError.refusal(name, 'ann', 'shop')];
    const received = sent.flatMap(({ message, wire }) => [
      ClientError.ofFailure(wire, message).errorName,
      DqliteError.received(wire, message).code,
    ]);
    t.strictSame(new Set(received), new Set([name]), name);
  }
});

t.test('a trigger cannot pass its own message for an error of the table', async (t) => {
  const raisedByTrigger = 1811;
  const { message, wire } = errorTable.databaseExists;
  t.strictSame(
    [errorNameOf(wire, message), errorNameOf(raisedByTrigger, message)],
    ['databaseExists', undefined],
  );
  t.equal(DqliteError.received(raisedByTrigger, message).code, 'sqlite');
});

t.test('a reworded error keeps its name', async (t) => {
  const { message, wire } = errorTable.overMaxSize;
  const cause = ClientError.ofFailure(wire, message);
  t.equal(new ClientError('refused', 'rolled back', { wire, cause }).errorName, 'overMaxSize');
  cause.message = `line 3: ${message}`;
  t.equal(cause.errorName, 'overMaxSize');
});
