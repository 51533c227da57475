import t from 'tap';
import { Harness } from './harness.ts';

const schema = `CREATE TABLE "Parent's" (id INTEGER PRIMARY KEY); INSERT INTO "Parent's" VALUES (1), (2);
  CREATE TABLE cascading (p REFERENCES "Parent's" ON DELETE CASCADE); INSERT INTO cascading VALUES (1);
  CREATE TABLE nulled (p REFERENCES "Parent's" ON DELETE SET NULL); INSERT INTO nulled VALUES (2)`;
const children = 'SELECT * FROM cascading UNION ALL SELECT * FROM nulled';

const rebuild = (name) => [
  `CREATE TABLE "${name}" (id INTEGER PRIMARY KEY, more)`,
  `INSERT INTO "${name}" SELECT id, 0 FROM "Parent's"`,
  `DROP TABLE "parent's"`,
  `ALTER TABLE "${name}" RENAME TO "Parent's"`,
];

for (const [moving, otherEngine] of [['none'], ['all'], ['all', true]]) {
  t.test(
    `DROP TABLE spares the children of a table that is being rebuilt: ${moving} ${otherEngine ?? ''}`,
    async (t) => {
      for (const prefix of ['__new_', '_alembic_tmp_']) {
        const steps = rebuild(`${prefix}Parent's`);
        for (const texts of [steps, [steps.join(';')], ['BEGIN', ...steps, 'COMMIT']]) {
          const client = await new Harness({ moving, otherEngine }).open();
          await client.exec(
            `${schema}; CREATE TABLE plain (p REFERENCES "Parent's"); INSERT INTO plain VALUES (1)`,
          );
          for (const sql of texts) t.match(await client.exec(sql), /^result/, sql);
          t.equal(await client.query(children), '1 2');
          t.match(
            await client.exec('INSERT INTO cascading VALUES (9)'),
            /FOREIGN KEY/,
            'foreign keys are on again',
          );
        }
      }
    },
  );
}

t.test('beside a table of another name DROP TABLE cascades, as in SQLite', async (t) => {
  const client = await new Harness().open();
  await client.exec(schema);
  await client.exec(rebuild('__new_other').join(';'));
  t.equal(await client.query(children), 'null');
});
