import { readdirSync, readlinkSync } from 'node:fs';
import t from 'tap';
import { NodeScratchFile } from '../../src/storage/disk/scratch-file.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { until } from '../support/until.ts';

/** The open files of this process in a directory, also those without a name. */
function openFilesIn(directory: string): string[] {
  return readdirSync('/proc/self/fd').flatMap((descriptor) => {
    try {
      const path = readlinkSync(`/proc/self/fd/${descriptor}`);
      return path.startsWith(directory) ? [path] : [];
    } catch {
      // The list was read with a descriptor that is closed now.
      return [];
    }
  });
}

t.test('the space of a large scratch file comes back after it is closed', async (t) => {
  const directory = await temporaryDirectory(t);
  const file = new NodeScratchFile(directory);
  // The file is longer than one step, but has hardly any data.
  t.ok(file.write(Buffer.from('the end'), 200 * 1024 ** 2));
  t.equal(openFilesIn(directory).length, 1);
  file.close();
  await until(
    () => openFilesIn(directory).length === 0,
    () => 'the file is still open',
  );
});
