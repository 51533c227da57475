// Plan: long

import { execFile } from 'node:child_process';
import { cpSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t, { type Test } from 'tap';
import { dqlited } from '../../support/command-line.ts';
import { temporaryDirectory } from '../../support/daemon.ts';

const execute = promisify(execFile);

/** Returns a function that runs `dqlited cert ...` on the given certificate directory. */
function certOn(directory: string) {
  return ([command = '', ...args]: readonly string[]) =>
    dqlited(['cert', command, '--dir', directory, ...args]);
}

async function openssl(...args: readonly string[]): Promise<string> {
  return (await execute('openssl', args)).stdout;
}

async function directoryWith(t: Test, ...hosts: string[]) {
  const directory = join(await temporaryDirectory(t), 'certs');
  const cert = certOn(directory);
  t.match(await cert(['init', ...hosts]), { code: 0 });
  return { directory, cert, verify: verifierOf(directory) };
}

/** Returns a function that has OpenSSL verify a certificate as strictly as Python 3.13 does. */
function verifierOf(dir: string) {
  return (directory: string, ...options: string[]) => {
    const file = join(dir, directory, 'tls.crt');
    return openssl('verify', '-x509_strict', '-CAfile', join(dir, 'ca.crt'), ...options, file);
  };
}

t.test('OpenSSL accepts every certificate for what it is for', async (t) => {
  const { verify } = await directoryWith(t, '10.0.0.1:9001', 'db2,10.0.0.2', '::1');

  await verify('10.0.0.1', '-purpose', 'sslserver', '-verify_ip', '10.0.0.1');
  await verify('db2', '-purpose', 'sslserver', '-verify_ip', '10.0.0.2');
  await verify('db2', '-purpose', 'sslclient', '-verify_hostname', 'db2');
  await verify('--1', '-purpose', 'sslserver', '-verify_ip', '::1');
  for (const name of ['10.0.0.1', 'db2', 'ops']) {
    await verify(name, '-purpose', 'sslclient', '-verify_hostname', 'dqlited');
  }
  await t.rejects(verify('db2', '-verify_ip', '10.0.0.1'), 'a server has only its own hosts');
  await t.rejects(verify('ops', '-purpose', 'sslserver'), 'a client cannot pose as a server');
});

t.test(
  'the first DNS name is the same in all certificates, and the CA stands behind them',
  async (t) => {
    const { directory } = await directoryWith(t, 'db1');

    for (const name of ['db1', 'ops']) {
      const file = join(directory, name, 'tls.crt');
      const names = await openssl('x509', '-in', file, '-noout', '-ext', 'subjectAltName');
      t.match(names, /^\s+DNS:dqlited/m);
      t.ok(readFileSync(file, 'utf8').endsWith(readFileSync(join(directory, 'ca.crt'), 'utf8')));
    }
  },
);

t.test('only the owner can read private keys', async (t) => {
  const { directory } = await directoryWith(t, 'db1');

  for (const key of ['ca.key', 'db1/tls.key', 'ops/tls.key']) {
    t.equal(statSync(join(directory, key)).mode & 0o777, 0o600, key);
  }
});

t.test('a CA and the keys that it has signed are never overwritten', async (t) => {
  const { cert, directory } = await directoryWith(t, 'db1');
  const before = readFileSync(join(directory, 'ca.key'), 'utf8');

  t.match(await cert(['init', 'db2']), { code: 2, err: /already has a CA/ });
  t.match(await cert(['issue', '--server', 'db1']), { code: 2, err: /already exists/ });

  t.equal(readFileSync(join(directory, 'ca.key'), 'utf8'), before);
});

t.test('users and further servers get certificates of the same CA', async (t) => {
  const { cert, directory, verify } = await directoryWith(t, 'db1');

  t.match(await cert(['issue', 'shop']), { code: 0, out: `${join(directory, 'shop')}\n` });
  t.match(await cert(['issue', '--server', 'db4']), { code: 0 });

  await verify('shop', '-purpose', 'sslclient');
  await verify('db4', '-purpose', 'sslserver', '-verify_hostname', 'db4');
  const subject = await openssl(
    'x509',
    '-in',
    join(directory, 'shop/tls.crt'),
    '-noout',
    '-subject',
  );
  t.match(subject, /CN ?= ?shop$/m);
  t.match(await cert(['issue', 'server']), { code: 2, err: /--server HOST/ });
  t.match(await cert(['issue', '../up']), { code: 2, err: /a name must consist/ });
});

t.test('a renewed certificate has the same names and the same key', async (t) => {
  const { cert, directory, verify } = await directoryWith(t, 'db1,::1,10.0.0.1');
  const file = join(directory, 'db1/tls.crt');
  const [key, old] = [join(directory, 'db1/tls.key'), readFileSync(file, 'utf8')];

  t.match(await cert(['renew']), { code: 0, out: /db1 is valid until/ });

  t.not(readFileSync(file, 'utf8'), old);
  t.equal(
    await openssl('x509', '-in', file, '-noout', '-pubkey'),
    await openssl('pkey', '-in', key, '-pubout'),
  );
  await verify('db1', '-purpose', 'sslserver', '-verify_ip', '::1');
  await verify('db1', '-purpose', 'sslserver', '-verify_ip', '10.0.0.1');
  await t.rejects(verify('ops', '-purpose', 'sslserver'));
});

t.test('show prints what OpenSSL prints', async (t) => {
  const { cert, directory } = await directoryWith(t, 'db1');
  const file = join(directory, 'db1/tls.crt');

  const text = (await cert(['show', join(directory, 'db1')])).out;
  const [shown] = JSON.parse((await cert(['show', '--json', file])).out);

  const printed = await openssl(
    'x509',
    '-in',
    file,
    '-noout',
    '-fingerprint',
    '-sha256',
    '-enddate',
    '-issuer',
  );
  const [fingerprint = '', until = '', issuer = ''] = printed
    .split('\n')
    .map((line) => line.replace(/.*?=( ?CN ?= ?)?/, ''));
  t.match(shown, { name: 'server', hosts: ['db1'], issuer, fingerprint });
  t.same(new Date(shown.validUntil), new Date(until));
  t.ok(text.includes(fingerprint));
  t.match(await cert(['show', join(directory, 'ca.key')]), {
    code: 2,
    err: /holds no certificate/,
  });
  t.match(await cert(['show', 'nowhere']), { code: 2, err: /there is no file nowhere/ });
});

t.test(
  'while the CA is changed, everybody trusts those who are a step behind or ahead',
  async (t) => {
    const { cert, directory } = await directoryWith(t, 'db1');
    const states = [join(directory, '../state0')];
    cpSync(directory, states[0] ?? '', { recursive: true });
    for (const step of [1, 2, 3]) {
      t.match(await cert(['rotate']), { code: 0, err: new RegExp(`Step ${step} of 3`) });
      const state = join(directory, `../state${step}`);
      cpSync(directory, state, { recursive: true });
      states.push(state);
    }

    const verify = (truster: string, holder: string) => {
      const file = join(holder, 'db1/tls.crt');
      return openssl('verify', '-x509_strict', '-CAfile', join(truster, 'db1/ca.crt'), file);
    };
    for (const [i, state] of states.entries()) {
      for (const other of states.slice(Math.max(0, i - 1), i + 2)) await verify(state, other);
    }
    const [before = '', after = ''] = [states.at(0), states.at(-1)];
    await t.rejects(verify(after, before), 'the old CA is no longer trusted');
    t.match(await cert(['issue', 'shop']), { code: 0 });
    const file = join(directory, 'shop/tls.crt');
    await openssl('verify', '-CAfile', join(after, 'db1/ca.crt'), file);
  },
);
