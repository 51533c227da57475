import { chownSync, lstatSync, mkdirSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import t from 'tap';
import { run } from '../../src/cli/main.ts';
import { connect } from '../../src/client/index.ts';
import { startDaemon, temporaryDirectory } from '../support/daemon.ts';

/** The user and group ids of "nobody" on most systems. They need not exist. */
const [uid, gid] = [65_534, 65_533];
const isRoot = process.getuid?.() === 0;

t.test(
  'files that root creates in a data directory belong to the owner of the directory',
  { skip: isRoot ? false : 'only root can give files away' },
  async (t) => {
    const directory = join(await temporaryDirectory(t), 'data');
    mkdirSync(directory, { mode: 0o700 });
    chownSync(directory, uid, gid);
    const filesOfOthers = (): string[] =>
      readdirSync(directory).filter((name) => {
        // Skip temporary files. The server removes them at its next start, so their owner does not
        // matter.
        if (name.startsWith('tmp-')) return false;
        const owner = lstatSync(join(directory, name));
        return owner.uid !== uid || owner.gid !== gid;
      });

    const flags = ['--snapshot-threshold', '4', '--snapshot-trailing', '4'];
    const daemon = await startDaemon({ directory, flags });
    t.teardown(() => daemon.kill());
    const database = await connect({ servers: [daemon.address], database: 'app' });
    t.teardown(() => database.close());
    await database.exec('CREATE TABLE a (v)');
    for (let i = 0; i < 10; i++) await database.exec('INSERT INTO a VALUES (?)', [i]);
    const has = (start: string): boolean =>
      readdirSync(directory).some((name) => name.startsWith(start));
    while (!has('snapshot-') || !has('open-') || !has('control.sock')) await setImmediate();
    await daemon.kill();
    t.strictSame(filesOfOthers(), [], 'the files of a server');

    const environment = {};
    const terminal = { in: new PassThrough(), out: new PassThrough(), err: new PassThrough() };
    const recover = ['recover', directory, '--member', `1=${daemon.address}`];
    t.equal(await run(recover, { ...terminal, environment }), 0);
    t.strictSame(filesOfOthers(), [], 'the files after a recovery');
  },
);
