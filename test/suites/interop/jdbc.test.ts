// Plan: long, downloads

import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';
import { temporaryDirectory } from '../../support/daemon.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { TokenSigner } from '../../support/tokens.ts';
import { javaWithLibraries } from './tools.ts';

// The first run downloads the driver.
t.setTimeout(600_000);

const source = join(import.meta.dirname, 'jdbc');
const java = javaWithLibraries(source);

const seen = `inserted: 1
rows: [9007199254740993, one, 2.0]
version: dqlited
tables: [notes]
columns: [id, text, size]
key: [id]
duplicate: UNIQUE constraint failed: notes.text
`;

t.test(
  "DBeaver's JDBC driver works with each of three servers",
  { skip: java.missing ?? false },
  async (t) => {
    if (java.missing !== undefined) return;
    const signer = new TokenSigner();
    const cluster = await TestCluster.of(t, 3, [
      ...signer.flagsWith(join(await temporaryDirectory(t), 'jwt.pub')),
      '--insecure',
    ]);
    await fetch(`http://${cluster.addresses[0]}/default`, {
      method: 'POST',
      headers: { authorization: `Bearer ${signer.token()}` },
      body: 'PRAGMA user_version = 1',
    });
    const paths = ['/app', '/db/app/', ''];
    const urls = cluster.addresses.map((address, i) => `http://${address}${paths[i]}`);
    const args = [...java.args, join(source, 'Browse.java'), signer.token(), ...urls];
    const { stdout } = await promisify(execFile)(java.command, args);
    const [served, refusal] = stdout.split('refused: ');
    t.equal(served, seen.repeat(3));
    t.match(refusal, /token.*not a JWT|Authentication required/);
  },
);
