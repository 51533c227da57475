import { anyText, archiveLocation, duration, path, retention, size } from './setting-kinds.ts';
import { optional, setting } from './setting-row.ts';

const second = 1000;
const day = 24 * 3600 * second;

/**
 * The backup settings. The configuration file may also nest them under `backup:`, without the
 * `backup-` prefix.
 */
export const backupSettings = {
  backupTo: optional({
    kind: archiveLocation,
    unset: 'none; backups are off',
    group: 'backup',
    shares: 'presence',
    doc: 'Location of the backup archive, which allows a restore to any point in time',
    note: 'This is a directory or s3://BUCKET/PATH, and must be the same archive on every server. See [backups](../operations/backup.md).',
  }),
  backupInterval: setting({
    kind: duration(100, day),
    fallback: second,
    group: 'backup',
    shares: 'value',
    doc: 'How long a committed write may wait before it is archived',
    note: 'Each interval that contains writes costs one request to the bucket.',
  }),
  backupKeep: setting({
    kind: retention(60 * second, 36_500 * day),
    fallback: 30 * day,
    group: 'backup',
    shares: 'value',
    doc: 'How far back databases can be restored; older parts of the archive are deleted',
  }),
  backupMaxLog: setting({
    kind: size(0, 1024 ** 4),
    fallback: 4 * 1024 ** 3,
    group: 'backup',
    shares: 'nothing',
    doc: 'Maximum amount of old log that each server retains until it has been archived',
    note: 'If the backup storage is down for so long that the log outgrows this limit or the free disk space, you cannot restore to points in that period.',
  }),
  backupVerifyInterval: setting({
    kind: duration(second, 365 * day),
    fallback: 7 * day,
    group: 'backup',
    shares: 'nothing',
    doc: 'Longest interval between verifications, which read the whole archive back',
    note: 'A quarter of `--backup-keep` applies if that is shorter.',
  }),
  backupVerifyRate: setting({
    kind: size(64 * 1024, 64 * 1024 ** 3),
    fallback: 4 * 1024 ** 2,
    group: 'backup',
    shares: 'nothing',
    doc: 'Maximum amount of data that a verification reads per second',
  }),
  backupKeyFile: optional({
    kind: path('FILE'),
    unset: 'none; the archive is not encrypted',
    group: 'backup',
    shares: 'presence',
    doc: 'File with the encryption keys of the archive, one per line, each as 64 hexadecimal digits',
    note: 'Generate a key with `openssl rand -hex 32`. Keep a copy elsewhere, because you cannot restore without it. The first key encrypts, and all decrypt, which lets you [change the key](../operations/backup.md#change-the-key).',
  }),
  backupEndpoint: optional({
    kind: anyText('URL', 'a URL like https://s3.example.org'),
    unset: 'Amazon S3',
    group: 'backup',
    shares: 'nothing',
    doc: 'URL of an S3-compatible service to use instead of Amazon S3',
  }),
  backupRegion: optional({
    kind: anyText('REGION', 'a name like eu-central-1'),
    unset: 'the region in the AWS configuration',
    group: 'backup',
    shares: 'nothing',
    doc: 'Region of the bucket',
  }),
} as const;
