import { choice, flag, integer, path, paths } from './setting-kinds.ts';
import { optional, setting } from './setting-row.ts';

/** The settings for TLS and access control. */
export const securitySettings = {
  tlsDir: optional({
    kind: path('DIR'),
    unset: 'the path of the data directory plus "-tls", if it contains certificates',
    group: 'security',
    shares: 'nothing',
    doc: 'Directory with tls.crt, tls.key and ca.crt; replaces --tls-cert, --tls-key and --tls-ca',
    note: '`dqlited cert init` creates one for each server. It is kept outside the data directory, so that it survives the loss of the data.',
  }),
  tlsCert: optional({
    kind: path('FILE'),
    unset: 'none; connections are not encrypted',
    group: 'security',
    shares: 'nothing',
    doc: 'Certificate chain of this server; enables TLS',
    note: 'The server reloads its TLS files when they change, and on SIGHUP.',
  }),
  tlsKey: optional({
    kind: path('FILE'),
    unset: 'none',
    group: 'security',
    shares: 'nothing',
    doc: 'Private key for --tls-cert',
  }),
  tlsCa: optional({
    kind: paths,
    unset: 'none',
    group: 'security',
    shares: 'nothing',
    doc: 'CA certificates for verifying other servers and clients',
    note: 'While you rotate the CA, supply both the old and the new one, in one file or in two.',
  }),
  tls: setting({
    kind: choice(['required', 'optional']),
    fallback: 'required',
    group: 'security',
    shares: 'nothing',
    doc: 'Whether a server that has a certificate also accepts unencrypted connections',
    note: 'Use optional while you migrate a cluster to TLS. The server then also falls back to plain text when it dials a peer that does not support TLS.',
  }),
  access: optional({
    kind: path('FILE'),
    unset: 'none; every client that can connect has full access',
    group: 'security',
    shares: 'presence',
    doc: 'YAML file that defines users and their permissions',
    note: 'See [security](../operations/security.md).',
  }),
  maxWrongPasswords: setting({
    kind: integer('N', 1, 1_000_000),
    fallback: 10,
    group: 'security',
    shares: 'nothing',
    doc: 'Failed logins per second allowed from one address before it is locked out for 10 s',
    note: 'Cluster members are never locked out. Neither is an address that has logged in within the last day, because it may be a shared proxy.',
  }),
  insecure: setting({
    kind: flag,
    fallback: false,
    group: 'security',
    shares: 'nothing',
    doc: 'Serve other machines and admit members without TLS, giving them full access',
    note: 'Use it only on a trusted network. Over HTTP, other machines can still reach only the metrics and health endpoints.',
  }),
} as const;
