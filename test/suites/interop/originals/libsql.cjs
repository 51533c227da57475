// Runs scripts with the libsql package, which is installed in the directory that the argument names.
// See engines.ts.
const { readFileSync } = require('node:fs');
const Database = require(`${process.argv[2]}/node_modules/libsql`);

function outcome(database, sql) {
  try {
    const statement = database.prepare(sql);
    if (statement.columns().length > 0) {
      const rows = statement.safeIntegers().raw().all();
      return rows.map(([value]) => String(value ?? 'NULL'));
    }
    statement.run();
    return [];
  } catch (error) {
    return { error: error.message };
  }
}

const outcomes = JSON.parse(readFileSync(0, 'utf8')).map((script) => {
  const database = new Database(':memory:');
  const all = script.map((sql) => outcome(database, sql));
  database.close();
  return all;
});
process.stdout.write(JSON.stringify(outcomes));
