// Plan: short 5s

import t from 'tap';
import { nullLogger } from '../../src/base/logger.ts';
import { warmUp } from '../../src/runtime/process/warm-up.ts';
import { loadEngine } from '../../src/runtime/sql-threads/engine-loader.ts';
import { WarmUpClient } from '../../src/server/request-warm-up.ts';

t.test('the imaginary client gets responses without a failure', async () => {
  const client = new WarmUpClient(loadEngine('sqlite-wasm')());
  await client.prepare();
  for (let i = 0; i < 1000; i++) client.exercise();
});

t.test('a server continues when its warm-up fails', async (t) => {
  const logged: string[] = [];
  const logger = {
    ...nullLogger,
    debug: (_: object, message: string) => void logged.push(message),
  };
  await warmUp(async () => {
    throw new RangeError('no memory');
  }, logger);
  t.match(logged, ['the startup warm-up failed']);
});
