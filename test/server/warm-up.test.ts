import t from 'tap';
import { nullLogger } from '../../src/base/logger.ts';
import { practise } from '../../src/runtime/process/warm-up.ts';
import { loadEngine } from '../../src/runtime/sql-threads/engine-loader.ts';
import { RequestPractice } from '../../src/server/request-warm-up.ts';

t.test('the imaginary client gets answers without a failure', async () => {
  const practice = new RequestPractice(loadEngine('sqlite-wasm')());
  await practice.prepare();
  for (let i = 0; i < 1000; i++) practice.exercise();
});

t.test('a server goes on when its practice fails', async (t) => {
  const logged: string[] = [];
  const logger = {
    ...nullLogger,
    debug: (_: object, message: string) => void logged.push(message),
  };
  await practise(async () => {
    throw new RangeError('no memory');
  }, logger);
  t.match(logged, ['the practice before the first requests has failed']);
});
