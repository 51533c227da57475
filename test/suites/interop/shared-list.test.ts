// Plan: long, downloads

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, symlinkSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import type { Page } from 'playwright-core';
import t from 'tap';
import { Cluster } from '../../../src/wire/queries/cluster.ts';
import { browserFor } from '../../support/browser.ts';
import { temporaryDirectory } from '../../support/daemon.ts';
import { outside } from '../../support/outside.ts';
import { freePort, lastingPort, startServer } from '../../support/server-process.ts';
import { textSetting } from '../../support/settings.ts';
import { until } from '../../support/until.ts';
import { browserProgram } from './tools.ts';

t.setTimeout(600_000);

const root = join(import.meta.dirname, '../../..');
const tool = browserProgram();

t.test(
  'two browsers share a list, also when the leader is killed',
  { skip: tool.missing ?? false },
  async (t) => {
    // Link this checkout as a dependency, as `npm install` would.
    const directory = await temporaryDirectory(t);
    cpSync(join(root, 'examples/shared-list'), directory, {
      recursive: true,
      filter: (path) => !/\/shared-list\/(node_modules|data)$/.test(path),
    });
    mkdirSync(join(directory, 'node_modules'));
    symlinkSync(root, join(directory, 'node_modules/dqlited'));
    const addresses = await Promise.all(
      [1, 2, 3].map(async () => `127.0.0.1:${await lastingPort()}`),
    );
    const serverList = addresses.join();
    const path = [join(root, 'bin'), dirname(process.execPath), textSetting('PATH', '')].join(
      delimiter,
    );
    const servers = spawn(...outside(process.execPath, ['servers.js']), {
      cwd: directory,
      env: { LD_PRELOAD: textSetting('LD_PRELOAD', ''), PATH: path, SERVERS: serverList },
      detached: true,
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    t.teardown(async () => {
      process.kill(-(servers.pid as number), 'SIGKILL');
      await once(servers, 'exit');
    });
    let printed = '';
    servers.stdout.on('data', (text) => {
      printed += text;
    });
    await until(
      () => printed.match(/is ready/g)?.length === 3,
      () => printed,
    );
    const port = await freePort();
    const app = await startServer({
      command: process.execPath,
      args: [join(directory, 'app.js')],
      port,
      ready: 'Open',
      environment: { SERVERS: serverList, PORT: String(port) },
    });
    t.teardown(() => app.kill());
    const browser = await browserFor(t);
    const open = async (): Promise<Page> => {
      const page = await browser.newPage();
      page.setDefaultTimeout(90_000);
      page.on('pageerror', (error) => t.fail(error.message));
      await page.goto(`http://localhost:${port}/`);
      return page;
    };
    const [one, other] = [await open(), await open()];
    const add = async (page: Page, text: string): Promise<void> => {
      await page.getByLabel('New item').fill(text);
      await page.keyboard.press('Enter');
      for (const each of [one, other]) await each.getByText(text).waitFor();
    };

    await add(one, 'milk');
    await add(other, '<b>bread</b>');
    await other.getByLabel('milk').check();
    await one.getByRole('checkbox', { name: 'milk', checked: true }).waitFor();

    const leader = await new Cluster(addresses).leader(AbortSignal.timeout(60_000));
    process.kill(Number(new RegExp(`${leader} is ready.* (\\d+)`).exec(printed)?.[1]), 'SIGKILL');
    await add(one, 'eggs');
    await other.getByRole('listitem').filter({ hasText: 'milk' }).getByLabel('Remove').click();

    for (const page of [one, other]) {
      await page.getByText('milk').waitFor({ state: 'detached' });
      t.strictSame(await page.locator('li span').allTextContents(), ['eggs', '<b>bread</b>']);
      t.equal(await page.getByRole('status').textContent(), '');
    }
    t.match(printed, `${leader} has ended`);
    t.equal(app.log(), '');
  },
);
