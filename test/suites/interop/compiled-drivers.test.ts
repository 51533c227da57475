// Plan: nightly "builds SQLite drivers for Go, Rust and Java", downloads

// The build flags and the lines that docs/guides/run.md gives for Go, Rust and Java, run as printed.
import { execFile } from 'node:child_process';
import { cpSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t, { type Test } from 'tap';
import { launcherFor, printed42 } from '../../run/launcher.ts';
import { dqlited } from '../../support/command-line.ts';
import { blocksOf } from '../docs/page.ts';
import { javaWithLibraries } from './tools.ts';

t.setTimeout(1800_000);

const { address, cwd, run } = await launcherFor(t);
const [go, rust] = blocksOf('docs/guides/run.md', 'Go, Rust and Java');
const [lines] = blocksOf('docs/guides/run.md', 'Go, Rust and Java', 'java');

async function check(t: Test, language: string, words: string[]): Promise<void> {
  t.strictSame(await run(words), printed42);
  const sql = `SELECT v FROM t WHERE v = '${language}'`;
  t.match((await dqlited(['sql', '--servers', address, 'app', sql])).out, language);
}

for (const [language, build, executable] of [
  ['go', go, 'go/application'],
  ['rust', rust, 'rust/target/debug/application'],
]) {
  t.test(`a program in ${language} needs only the build flag`, async (t) => {
    const project = join(cwd, language);
    cpSync(join(import.meta.dirname, 'compiled-drivers', language), project, { recursive: true });
    await promisify(execFile)('env', ['-u', 'CARGO_TARGET_DIR', 'sh', '-c', build], {
      cwd: project,
    });
    await check(t, language, [executable]);
  });
}

t.test('a program in Java needs only the lines', async (t) => {
  const java = javaWithLibraries(join(import.meta.dirname, 'sqlite-jdbc'));
  if (java.missing !== undefined) throw new Error(java.missing);
  const source = `
    import java.sql.DriverManager;
    class Application {
      public static void main(String[] words) throws Exception {
        ${lines}
        var statement = DriverManager.getConnection("jdbc:sqlite:app.db").createStatement();
        statement.execute("INSERT INTO t VALUES ('java')");
        System.out.println(statement.executeQuery("SELECT v FROM t").getInt(1));
      }
    }`;
  writeFileSync(join(cwd, 'Application.java'), source);
  await check(t, 'java', [java.command, ...java.args, 'Application.java']);
});
