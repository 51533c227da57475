// Plan: long

import { execFileSync, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import t from 'tap';
import { loadNativeAddon } from '../../../src/runtime/native/addon.ts';
import { dqlited } from '../../support/command-line.ts';
import { daemonCommand, program, temporaryDirectory } from '../../support/daemon.ts';
import { outside } from '../../support/outside.ts';
import { freePort, startServer } from '../../support/server-process.ts';
import { textSetting } from '../../support/settings.ts';

const noCompiler = spawnSync('cc', ['--version']).status === 0 ? false : 'cc is not installed';
const skip = loadNativeAddon().reason ?? noCompiler;

for (const refusal of ['EOPNOTSUPP', 'EPERM']) {
  t.test(`auto takes node:fs where the kernel returns ${refusal}`, { skip }, async (t) => {
    const dir = await temporaryDirectory(t);
    const library = join(dir, 'refusing-kernel.so');
    const source = join(import.meta.dirname, 'refusing-kernel.c');
    execFileSync('cc', ['-shared', '-fPIC', `-DREFUSAL=${refusal}`, '-o', library, source]);
    // Keep the inherited libraries, which include the test clock.
    const preload = `${library} ${textSetting('LD_PRELOAD', '')}`.trim();
    const directory = join(dir, 'data');
    const command = daemonCommand({ directory, port: await freePort() });

    const server = await startServer({ ...command, environment: { LD_PRELOAD: preload } });
    t.teardown(() => server.kill());

    const sql = 'CREATE TABLE t AS SELECT 42 AS answer; SELECT answer FROM t';
    t.match(await dqlited(['sql', '-s', server.address, 'app', sql]), { code: 0, out: /42/ });
    const { out } = await dqlited(['status', '--data-dir', directory, '--json']);
    t.match(JSON.parse(out), { disk: 'node', diskReason: /the kernel refuses the writes/ });

    const check = [`LD_PRELOAD=${preload}`, program, 'check', 'disk', dir, '--seconds', '1'];
    const report = execFileSync(...outside('env', check), { encoding: 'utf8' });
    t.match(report, /thread.*the kernel returned E/);
  });
}
