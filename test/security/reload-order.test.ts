import { execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { rmSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { nullLogger } from '../../src/base/logger.ts';
import { Access, type AccessDependencies } from '../../src/security/access/access.ts';
import { Tokens } from '../../src/security/access/tokens.ts';
import { HttpTls } from '../../src/security/tls/http-tls.ts';
import { ServerTls } from '../../src/security/tls/server-tls.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { noRevocations } from '../support/identities.ts';
import { replaceFile } from '../support/replace-file.ts';
import { TokenSigner } from '../support/tokens.ts';
import { issue } from './pki.ts';

const deps = { audit: { record() {} }, logger: nullLogger } as unknown as AccessDependencies;

/**
 * Loads a file that holds `before`, and returns the result after two overlapping reloads: a slow
 * one that still reads `before`, and a later one that reads `after`.
 */
async function afterOverlappingReloads<Loaded extends { reload(): Promise<void>; close(): void }>(
  t: Test,
  [before, after]: readonly [string, string],
  load: (path: string) => Promise<Loaded>,
): Promise<Loaded> {
  const path = join(await temporaryDirectory(t), 'file');
  replaceFile(path, before);
  const loaded = await load(path);
  // Stop watching the file, so that only the test starts reloads.
  loaded.close();

  // A named pipe blocks the first reload until the test writes to it.
  rmSync(path);
  execFileSync('mkfifo', [path]);
  const slow = loaded.reload();
  const pipe = await open(path, 'w');
  replaceFile(path, after);
  const later = loaded.reload();
  // Do the same work several times, which gives the later reload the chance to overtake.
  for (let round = 0; round < 3; round++) (await load(path)).close();
  await pipe.writeFile(before);
  await pipe.close();
  await Promise.all([slow, later]);
  return loaded;
}

t.test('a slow reload does not restore a removed access entry', async (t) => {
  const access = await afterOverlappingReloads(t, ['old: server', 'new: server'], (path) =>
    Access.open(path, deps),
  );
  t.strictSame(access.serverNames, ['new']);
});

t.test('a slow reload does not restore a removed token key', async (t) => {
  const [old, next] = [new TokenSigner(), new TokenSigner()];
  const tokens = await afterOverlappingReloads(t, [old.pem, next.pem], (path) =>
    Tokens.open({ paths: [path], audiences: [], revoked: noRevocations }, deps),
  );
  t.strictSame([tokens.hasRemoved(old.raw), tokens.hasRemoved(next.raw)], [true, false]);
});

t.test('a slow reload does not restore a replaced certificate', async (t) => {
  const root = await issue('root');
  const old = await issue('server', { by: root, days: 50 });
  const next = await issue('server', { by: root, days: 100, keys: old.keys });
  const directory = await temporaryDirectory(t);
  const [key, ca] = [join(directory, 'key'), join(directory, 'ca')];
  replaceFile(key, old.key);
  replaceFile(ca, root.pem);
  const endMs = Date.parse(new X509Certificate(next.cert).validTo);

  const tls = await afterOverlappingReloads(t, [old.cert, next.cert], (cert) =>
    ServerTls.open({ ...deps, files: { cert, key, ca: [ca] }, required: true }),
  );
  t.equal(tls.ends.server, endMs, 'on the main address');
  const httpTls = await afterOverlappingReloads(t, [old.cert, next.cert], (cert) =>
    HttpTls.open({ ...deps, files: { cert, key } }),
  );
  t.equal(httpTls.endMs, endMs, 'on the --http address');
});
