// Plan: long

import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { encodeFrames } from '../../../../src/protocol/commands.ts';
import { page } from '../../../storage/quick-server.ts';
import { entry, metaAt } from '../../../storage/store-support.ts';
import { scratchDirectory } from './history.ts';
import { LocalDisk } from './local-disk.ts';
import { LocalServer } from './local-server.ts';

t.test(
  'a page that is damaged in memory reaches neither a checkpoint nor a snapshot',
  async (t) => {
    const directory = join(scratchDirectory(), 'data');
    mkdirSync(directory);
    const place = { disk: new LocalDisk(), directory, isMember: false };
    const server = await LocalServer.start(place);
    const pages = [1, 2, 3].map((number) => ({ number, content: page(number, 3, number) }));
    await server.write(entry(1, 1, encodeFrames('app', pages)));
    server.meta = metaAt(1, 1);
    const { database } = server.machine.replicas.get('app');
    database.page(2, database.committed)[100] ^= 1;
    await server.snapshot();
    t.match(server.damage, { message: /page 2 of the database "app" is damaged in memory/ });
    await server.stop();

    const restarted = await LocalServer.start(place);
    t.ok(
      restarted
        .read()
        .get('app')
        .equals(Buffer.concat(pages.map(({ content }) => content))),
    );
    await restarted.stop();
  },
);
