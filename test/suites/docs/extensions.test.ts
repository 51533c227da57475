// Plan: long
import t from 'tap';
import { noFullEngine } from '../../support/engines.ts';
import { namespacesMissing } from '../../support/namespaces.ts';
import { Host } from './host.ts';
import { blocksOf } from './page.ts';

const page = 'docs/guides/extensions.md';
const skip = namespacesMissing() ?? false;
t.setTimeout(300_000);

async function follow(t, heading: string): Promise<string> {
  const [host] = await Host.at(t, 1);
  const [start, use] = blocksOf(page, heading);
  host.write('app.mjs', blocksOf(page, 'Functions in JavaScript', 'js')[0]);
  await host.type(start);
  await host.ready();
  return host.type(use);
}

t.test('the functions of the guide to extensions', { skip, timeout: 150_000 }, async (t) => {
  t.match(await follow(t, 'Functions in JavaScript'), /äpfel-rot\s+zitrone.*6\.0/s);
});

const skipTables = skip || noFullEngine;
t.test('its virtual tables', { skip: skipTables, timeout: 150_000 }, async (t) => {
  t.match(await follow(t, 'FTS4, Geopoly and sqlite-vec'), /<b>index<\/b>.*7\s+5\.0/s);
});
