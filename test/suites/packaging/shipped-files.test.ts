// Plan: downloads

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { parseAllDocuments } from 'yaml';

const read = (path) => readFileSync(join(import.meta.dirname, '../../..', path), 'utf8');

t.test('the systemd unit may write to the directory that the manual names', async (t) => {
  const [, directory] = /^ +to: (\/\S+)/m.exec(read('docs/operations/backup.md'));
  t.match(read('packaging/dqlited.service'), `\nReadWritePaths=-${directory}\n`);
});

t.test('the pod has a writable /tmp, and a limit for its memory', async (t) => {
  const objects = parseAllDocuments(read('packaging/kubernetes.yaml')).map((one) => one.toJS());
  const { containers, volumes } = objects.find(({ kind }) => kind === 'StatefulSet').spec.template
    .spec;
  const { name, readOnly } = containers[0].volumeMounts.find(
    ({ mountPath }) => mountPath === '/tmp',
  );
  t.notOk(readOnly);
  t.ok(volumes.find((volume) => volume.name === name).emptyDir);
  t.ok(containers[0].resources.limits.memory);
});
