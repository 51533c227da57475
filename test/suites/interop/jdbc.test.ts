// Plan: long, downloads

import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';
import { temporaryDirectory } from '../../support/daemon.ts';
import { numberSetting } from '../../support/settings.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { TokenSigner } from '../../support/tokens.ts';
import { javaWithLibraries } from './tools.ts';

// The first run downloads the driver.
t.setTimeout(600_000);

const source = join(import.meta.dirname, 'jdbc');
const java = javaWithLibraries(source);
const servers = numberSetting('JDBC_SERVERS', { short: 1, full: 1, nightly: 3 });
/** The program ends before the optimizing compiler and parallel collection would pay off. */
const briefRun = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC'];

const seen = `inserted: 1
rows: [9007199254740993, one, 2.0]
version: dqlited
tables: [notes]
columns: [id, text, size]
key: [id]
duplicate: UNIQUE constraint failed: notes.text
`;

t.test(
  "DBeaver's JDBC driver works with each server and each form of URL",
  { skip: java.missing ?? false },
  async (t) => {
    if (java.missing !== undefined) return;
    const signer = new TokenSigner();
    const cluster = await TestCluster.of(t, servers, [
      ...signer.flagsWith(join(await temporaryDirectory(t), 'jwt.pub')),
      '--insecure',
    ]);
    await fetch(`http://${cluster.addresses[0]}/default`, {
      method: 'POST',
      headers: { authorization: `Bearer ${signer.token()}` },
      body: 'PRAGMA user_version = 1',
    });
    const paths = ['/app', '/db/app/', ''];
    const urls = paths.map((path, i) => `http://${cluster.addresses[i % servers]}${path}`);
    const args = [...briefRun, ...java.args, join(source, 'Browse.java'), signer.token(), ...urls];
    const { stdout } = await promisify(execFile)(java.command, args);
    const [served, refusal] = stdout.split('refused: ');
    t.equal(served, seen.repeat(3));
    t.match(refusal, /token.*not a JWT|Authentication required/);
  },
);
