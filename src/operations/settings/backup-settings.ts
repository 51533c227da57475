import { anyText, archivePlace, duration, path } from './setting-kinds.ts';
import { optional, setting } from './setting-row.ts';

const second = 1000;
const day = 24 * 3600 * second;

/**
 * The settings of the group `backup`: see `settings`. In the file they may also stand below `backup:`, without the beginning of their
 * names.
 */
export const backupSettings = {
  backupTo: optional({
    kind: archivePlace,
    unset: 'no archive',
    group: 'backup',
    doc: 'Where the cluster keeps its archive, from which every moment can be restored',
    note: 'A directory, or s3://BUCKET/PATH. Give all servers the same value: see docs/backup.md.',
  }),
  backupInterval: setting({
    kind: duration(100, day),
    fallback: second,
    group: 'backup',
    doc: 'How long a write may wait until it is in the archive',
    note: 'Each interval with writes costs one request to the bucket.',
  }),
  backupKeep: setting({
    kind: duration(60 * second, 36_500 * day),
    fallback: 30 * day,
    group: 'backup',
    doc: 'How far back the databases can be restored; older parts of the archive are removed',
  }),
  backupKeyFile: optional({
    kind: path('FILE'),
    unset: 'the archive is not encrypted',
    group: 'backup',
    doc: 'File with the key that encrypts the archive: 64 hexadecimal digits',
    note: '`openssl rand -hex 32` makes one. Keep a copy elsewhere: restores need it.',
  }),
  backupEndpoint: optional({
    kind: anyText('URL', 'a URL like https://s3.example.org'),
    unset: 'that of Amazon',
    group: 'backup',
    doc: 'URL of the S3 server, if it is not that of Amazon',
  }),
  backupRegion: optional({
    kind: anyText('REGION', 'a name like eu-central-1'),
    unset: 'the region in the configuration of AWS',
    group: 'backup',
    doc: 'Region of the bucket',
  }),
} as const;
