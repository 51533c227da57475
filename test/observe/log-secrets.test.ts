// Plan: long

import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { IncomingMessage } from 'node:http';
import { Socket } from 'node:net';
import { join } from 'node:path';
import { inspect, promisify } from 'node:util';
import t from 'tap';
import { connect } from '../../src/client/index.ts';
import { ServerLog } from '../../src/observe/server-log.ts';
import { nodeWarning } from '../../src/runtime/process/node-warnings.ts';
import { hashPassword } from '../../src/security/access/password-hash.ts';
import { TestAuthority } from '../support/certificates.ts';
import { dqlited } from '../support/command-line.ts';
import { daemonWith, temporaryDirectory } from '../support/daemon.ts';
import { refuseSecrets } from '../support/secrets.ts';
import { untilLogged } from '../support/until.ts';

const directory = await temporaryDirectory(t);
const server = await (await TestAuthority.create(directory)).issue('server', true);
const hash = hashPassword('let me do', { cost: 5, blockSize: 8, parallelism: 1 });
const header = `Basic ${Buffer.from('boss:let me do').toString('base64')}`;
const token = `dqlited-join:${'Ab3_'.repeat(20)}`;

t.test('the check of all logs finds each kind of secret', async (t) => {
  for (const secret of ['let me do', header, hash, token, server.texts.key]) {
    t.throws(() => refuseSecrets(`{"msg":"${secret}"}`), /has written a secret/);
  }
});

t.test('no field of a line brings a secret into the log', async (t) => {
  const lines = [];
  const write = (...line) => lines.push(line);
  const log = new ServerLog({
    level: 'debug',
    debug: write,
    info: write,
    warn: write,
    error: write,
  });
  const request = Object.assign(new IncomingMessage(new Socket()), {
    rawHeaders: ['authorization', header],
  });
  const cause = Object.assign(new Error(`cannot use ${server.texts.key}`), {
    options: { password: 'let me do' },
  });
  const err = Object.assign(new TypeError(`bad ${token}`, { cause }), {
    code: 'ERR_X',
    emitter: request,
    rawPacket: header,
  });
  const fields = { err, request, urls: ['https://key:let%20me%20do@host/'], nested: { hash } };
  for (const level of ['debug', 'warn'])
    log.child({ token })[level](fields, `Authorization: ${header}`);

  t.doesNotThrow(() => refuseSecrets(inspect([lines, log.recent], { depth: 20 })));
  t.equal(lines.length, 2);
  t.match(lines[0][0], {
    err: { code: 'ERR_X', name: 'TypeError', stack: /log-secrets/ },
    urls: ['https://***@host/'],
  });
});

t.test('a message about a wrong setting shows no token', async (t) => {
  for (const flags of [['--join', `a:1,${token}`], ['--cluster', token], [`--jion=${token}`]]) {
    const { code, err } = await dqlited(['start', ...flags]);
    t.equal(code, 2);
    t.match(err, 'dqlited-join:***');
  }
});

t.test(
  'a server logs no password: not with warnings of Node.js, wrong logins or the trace',
  async (t) => {
    const [access, preload] = [join(directory, 'access.yaml'), join(directory, 'warn.mjs')];
    await writeFile(access, `server: server\nboss: { role: admin, password: "${hash}" }\n`);
    // Trigger a MaxListenersExceededWarning on a response. Node.js attaches the emitter to the
    // warning, so logging it in full would expose the request's credentials.
    await writeFile(
      preload,
      `import { subscribe } from 'node:diagnostics_channel';
    subscribe('http.server.request.start', ({ request, response }) => {
      if (request.url.includes('warn')) for (let i = 0; i < 11; i++) response.on('nothing', () => {});
    });`,
    );
    const flags = [...server.flags, '--access', access, '--log-level', 'trace'];
    const daemon = await daemonWith(t, { directory: join(directory, 'data'), flags, preload });
    const curl = async (login, path, sql, ...more) => {
      const args = [
        ...more,
        '-s',
        '--cacert',
        server.files.ca,
        '-u',
        login,
        '-d',
        sql,
        `https://${daemon.address}${path}`,
      ];
      return (await promisify(execFile)('curl', args, { maxBuffer: 1 << 24 })).stdout;
    };
    const rows =
      'WITH s(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM s WHERE x < 3000) SELECT hex(zeroblob(500)) h FROM s';
    t.equal(JSON.parse(await curl('boss:let me do', '/app', rows)).length, 3000);
    t.match(await curl('let me do:', '/app', 'SELECT 1'), 'LOGIN_NEEDED');
    const swapped = { user: 'let me do', password: 'boss', tls: { ca: server.texts.ca } };
    await t.rejects(connect({ servers: [daemon.address], database: 'app', ...swapped }));
    t.notMatch(daemon.log(), nodeWarning, 'a long answer causes no warning');
    await curl('boss:let me do', '/app?warn', 'SELECT 1');
    await untilLogged(daemon, 'MaxListenersExceededWarning');
    t.doesNotThrow(() => refuseSecrets(daemon.log()));
  },
);
