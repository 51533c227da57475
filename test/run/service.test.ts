// Plan: long, downloads

// An instance of `dqlited run --exclusive` is one healthy service, whether or not its program runs.
// packaging/systemd-service.test.ts shows the same with a real systemd.
import { once } from 'node:events';
import { existsSync, readdirSync, readlinkSync, rmSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { dqlited } from '../support/command-line.ts';
import { until } from '../support/until.ts';
import { Application } from './application.ts';
import { launcherFor } from './launcher.ts';

t.setTimeout(600_000);

const { address, cwd, spawnDirectly, start } = await launcherFor(t);
const exclusive = ['--exclusive', '--lease=1h'];
const release = () => dqlited(['database', 'release', '--servers', address, 'app']);

/** Collects the output of a process, and ends it along with the test. */
function watched(t: Test, child: ReturnType<typeof start>) {
  const closed = once(child, 'close');
  t.teardown(() => {
    child.stdin.end();
    child.kill();
    return closed;
  });
  const watcher = {
    child,
    text: '',
    until: (wanted: RegExp) =>
      until(
        () => wanted.test(watcher.text),
        () => `${wanted} in ${watcher.text}`,
      ),
    type: (line: string) => child.stdin.write(`${line}\n`),
  };
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (chunk) => {
      watcher.text += chunk;
    });
  return watcher;
}

const prelude = `
import os, signal, socket, sqlite3, sys
notify = lambda text: socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM).sendto(text, os.environ['NOTIFY_SOCKET'])
catch = lambda number: signal.signal(number, lambda *_: os.write(1, f'got {number.name}\\n'.encode()))
print('running', flush=True)
for line in sys.stdin: exec(line); os.write(1, b'done\\n')`;

/** Starts a program that executes each line of its input. */
const instance = (t: Test, flags: string[], variables: string[] = []) =>
  watched(t, start(['python3', '-c', prelude], { flags, variables }));

async function managerFor(t: Test, name: string) {
  const code = `
import socket
inbox = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
inbox.bind('${name}')
print('listening', flush=True)
while True: print(inbox.recv(4096).decode(), flush=True)`;
  const manager = watched(t, spawnDirectly(['python3', '-c', code]));
  await manager.until(/listening/);
  return { manager, variables: [`NOTIFY_SOCKET=${join(cwd, name)}`] };
}

t.test('a standby survives every signal that does not ask it to end', async (t) => {
  const holder = instance(t, exclusive);
  await holder.until(/running/);
  const standby = instance(t, exclusive);
  await standby.until(/as a standby/);
  const { SIGINT, SIGKILL, SIGQUIT, SIGSTOP, SIGTERM } = constants.signals;
  for (let signal = 1; signal <= 64; signal++) {
    if (![SIGINT, SIGKILL, SIGQUIT, SIGSTOP, SIGTERM, 32, 33].includes(signal))
      process.kill(standby.child.pid, signal);
  }
  t.match(await release(), { code: 0, err: `(process ${standby.child.pid})` });
  await standby.until(/running/);
  standby.child.stdin.end();
  t.strictSame(await once(standby.child, 'exit'), [0, null]);
});

t.test('the watchdog is fed whenever the program cannot feed it, and only then', async (t) => {
  const { manager, variables } = await managerFor(t, 'fed');
  const holder = instance(t, exclusive);
  await holder.until(/running/);
  const service = instance(t, exclusive, variables);
  await manager.until(/READY=1\nSTATUS=standby.*\n(WATCHDOG=1\n){3}/);
  t.match(manager.text, /^listening\nREADY=1/, 'no ping starts the watchdog early');
  holder.child.stdin.end();
  await service.until(/running/);
  await manager.until(/holding the lease\n(WATCHDOG=1\n){10}/);

  service.child.kill('SIGHUP');
  await manager.until(/RELOADING=1\nMONOTONIC_USEC=\d+\nREADY=1/);
  service.type(`catch(signal.SIGHUP); catch(signal.SIGTERM); notify(b'READY=1\\nSTATUS=up')`);
  await service.until(/got SIGHUP/);
  service.type(`import time; time.sleep(0.5); notify(b'STATUS=hanging')`);
  await manager.until(/hanging/);
  t.match(manager.text, /STATUS=up\nSTATUS=hanging/, 'a program that hangs is not covered for');

  const released = release();
  await service.until(/got SIGTERM/);
  service.type(`notify(b'STOPPING=1\\nSTATUS=draining')`);
  await manager.until(/draining\n(WATCHDOG=1\n){10}/);
  t.notMatch(manager.text, 'STOPPING');
  service.type('sys.exit()');
  t.match(await released, { code: 0, err: /no standby was waiting/ });
  await service.until(/running.*running/s);
});

t.test('a program that never becomes ready is left to the watchdog', async (t) => {
  const { manager, variables } = await managerFor(t, 'unfed');
  const service = instance(t, [...exclusive, '--start-timeout=1s'], variables);
  service.type(`notify(b'READY=1')`);
  await manager.until(/READY=1/);
  await release();
  await service.until(/within --start-timeout/);
  service.type(`notify(b'STATUS=a'); import time; time.sleep(0.5); notify(b'STATUS=b')`);
  await manager.until(/STATUS=b/);
  t.match(manager.text, /WATCHDOG=1\nSTATUS=a\nSTATUS=b/);
});

t.test('a program may take longer to stop than its lease lasts', async (t) => {
  const service = instance(t, ['--exclusive', '--lease=5s']);
  service.type('catch(signal.SIGTERM)');
  await service.until(/done/);
  const released = release();
  await service.until(/got SIGTERM/);
  await pause(5500);
  service.type("sqlite3.connect('app.db', isolation_level=None).execute('UPDATE t SET v = 7')");
  service.type("sys.exit('stored')");
  t.has(await released, { code: 0 });
  await service.until(/running.*running/s);
  t.match(service.text, /stored.*program is starting/s);
});

t.test('a program that does not stop is killed at the limit', async (t) => {
  const service = instance(t, [...exclusive, '--stop-timeout=1s']);
  service.type('catch(signal.SIGTERM); catch(signal.SIGQUIT)');
  await service.until(/done/);
  // A JVM answers this signal with a thread dump, so it must not end the instance at a later handover.
  service.child.kill('SIGQUIT');
  await service.until(/got SIGQUIT/);
  await pause(1100);
  t.has(await release(), { code: 0 });
  await service.until(/got SIGTERM.*had not stopped within --stop-timeout.*running/s);
});

t.test(
  "a job can share the lease after a logout, and the holder's reads stay current",
  async (t) => {
    const holder = await Application.start(t, [address], { flags: exclusive });
    const early = await Application.start(t, [address]);
    const descriptors = `/proc/${holder.runner.pid}/fd`;
    const sharedMemory = readdirSync(descriptors)
      .map((name) => readlinkSync(join(descriptors, name)))
      .find((path) => path.includes('dqlited-lease-'));
    let value = 0;
    for (let logouts = 0; logouts < 2; logouts++) {
      await early.run(`UPDATE t SET v = ${++value}`);
      t.equal(await holder.value('SELECT v FROM t'), value);
      rmSync(sharedMemory);
      await until(
        () => existsSync(sharedMemory),
        () => 'a new file',
      );
      const late = await Application.start(t, [address]);
      for (const job of [late, late, early, late]) {
        await job.run(`UPDATE t SET v = ${++value}`);
        t.equal(await holder.value('SELECT v FROM t'), value);
      }
    }
  },
);
