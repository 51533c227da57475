import t from 'tap';
import { openLocation } from '../../src/archive/format/archive-location.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { checkStore } from './check-store.ts';
import { directoryPlace } from './restored.ts';

t.test('a directory keeps objects', async (t) => {
  await checkStore(t, await openLocation(directoryPlace(await temporaryDirectory(t))));
});
