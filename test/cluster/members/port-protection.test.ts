import t from 'tap';
import { protectPort } from '../../../src/cluster/members/port-protection.ts';
import { loadConfig } from '../../../src/settings/config.ts';
import { startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { freePort } from '../../support/server-process.ts';

const files = { tlsCert: 'tls.crt', tlsKey: 'tls.key', tlsCa: 'ca.crt' };
const solutions = { message: /`dqlited cert init`.*--insecure/ };

/**
 * Runs `protectPort` for a server. Also returns whether it warned, and whether it recorded that the
 * server has used TLS.
 */
async function decide(
  flags: Record<string, string>,
  { listen = '10.0.0.1:9001', isNew = false, hadTls = false },
) {
  const seen = { warned: false, marked: false };
  const protection = await protectPort({
    config: loadConfig(flags, {}),
    listen,
    isNew,
    directory: {
      path: '/nonexistent',
      hasServedTls: async () => hadTls,
      markTls: async () => {
        seen.marked = true;
      },
    },
    logger: { warn: () => (seen.warned = true) } as never,
  });
  return { protection, ...seen };
}

t.test('without TLS a new server serves only its own machine', async (t) => {
  for (const listen of ['127.0.0.1:9001', '[::1]:9001', 'localhost:9001', '@name']) {
    t.match(await decide({}, { listen, isNew: true }), { protection: 'this machine' }, listen);
  }
  for (const listen of ['10.0.0.1:9001', '0.0.0.0:9001', '[::]:9001', 'no.such.host.invalid:1']) {
    await t.rejects(decide({}, { listen, isNew: true }), solutions, listen);
  }
  t.match(await decide({ insecure: 'true' }, { isNew: true }), { protection: 'nobody checked' });
});

t.test('a server that has always served in plain text continues with a warning', async (t) => {
  t.match(await decide({}, {}), { protection: 'nobody checked', warned: true });
});

t.test('a server that had TLS does not lose it by mistake', async (t) => {
  t.match(await decide(files, {}), { protection: 'TLS', marked: true });
  const optional = { ...files, tls: 'optional' };
  t.match(await decide(optional, {}), { protection: 'TLS or plain text', marked: false });
  await t.rejects(decide({}, { hadTls: true }), solutions);
  const insecure = await decide({ insecure: 'true' }, { hadTls: true });
  t.match(insecure, { protection: 'nobody checked', warned: false });
});

t.test(
  'the server refuses to start, and a directory of an older version still works',
  async (t) => {
    const port = await freePort();
    const open = ['--listen', `0.0.0.0:${port}`];
    const directory = await temporaryDirectory(t);
    await t.rejects(startDaemon({ directory, port, flags: open }), solutions);
    const insecure = await startDaemon({ directory, port, flags: [...open, '--insecure'] });
    await insecure.stop();
    const daemon = await startDaemon({ directory, port, flags: open });
    t.teardown(() => daemon.kill());
    t.match(daemon.log(), /anyone who can reach 0\.0\.0\.0:\d+ may read and change everything/);
  },
);
