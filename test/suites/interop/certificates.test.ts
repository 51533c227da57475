// Plan: long, downloads

import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';
import { dqlited } from '../../support/command-line.ts';
import { daemonFor, temporaryDirectory } from '../../support/daemon.ts';
import { goReport } from './reports.ts';
import { goProgram, pythonProgram, shellProgram } from './tools.ts';

const execute = promisify(execFile);
const deadlineMs = 60_000;

t.setTimeout(300_000);

// The server has certificates from `dqlited cert`. Clients must also present one.
const certificates = join(await temporaryDirectory(t), 'certs');
const { code } = await dqlited(['cert', 'init', '127.0.0.1', '--dir', certificates]);
const { address } = await daemonFor(t, ['--tls-dir', join(certificates, '127.0.0.1')]);
t.equal(code, 0);

const go = goProgram(join(import.meta.dirname, 'go/v3'));
t.test('a program on go-dqlite works over TLS', { skip: go.missing ?? false }, async (t) => {
  if (go.missing !== undefined) return;
  const args = [...go.args, address, 'app', join(certificates, 'ops')];
  const { stdout } = await execute(go.command, args, { timeout: deadlineMs });
  t.same(JSON.parse(stdout), goReport('app', 300));
});

const shell = shellProgram();
t.test('the dqlite shell accepts our certificates', { skip: shell.missing ?? false }, async (t) => {
  const own = join(certificates, 'ops');
  const args = ['--cert', join(own, 'tls.crt'), '--key', join(own, 'tls.key'), '-s', address];

  const { stdout } = await execute('dqlite', [...args, 'app', 'SELECT 40 + 2'], {
    timeout: deadlineMs,
  });

  t.match(stdout, /^42$/m);
});

const python = pythonProgram();
t.test(
  'the Python client accepts our certificates',
  { skip: python.missing ?? false },
  async (t) => {
    if (python.missing !== undefined) return;
    const program = join(import.meta.dirname, 'python/over-tls.py');

    const args = [program, address, join(certificates, 'ops'), 'SELECT 40 + 2'];
    const { stdout } = await execute(python.command, args, { timeout: deadlineMs });

    t.equal(stdout, '42\n');
  },
);
