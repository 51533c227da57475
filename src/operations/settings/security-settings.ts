import { choice, flag, integer, path, paths } from './setting-kinds.ts';
import { optional, setting } from './setting-row.ts';

/** The settings that say who may connect. */
export const securitySettings = {
  tlsDir: optional({
    kind: path('DIR'),
    unset: 'the path of the data directory with "-tls" behind it, if there are certificates',
    group: 'security',
    doc: 'Directory with tls.crt, tls.key and ca.crt, in place of the next three settings',
    note: '`dqlited cert init` makes one for each server. It lies outside the data directory, and survives its loss.',
  }),
  tlsCert: optional({
    kind: path('FILE'),
    unset: 'none: connections are in plain text',
    group: 'security',
    doc: 'Certificate of this server, with those that lead to its CA; switches on TLS',
    note: 'PEM files: `dqlited cert init` makes them. They are read again when one changes, and on SIGHUP.',
  }),
  tlsKey: optional({
    kind: path('FILE'),
    unset: 'none',
    group: 'security',
    doc: 'Private key of the certificate',
  }),
  tlsCa: optional({
    kind: paths,
    unset: 'none',
    group: 'security',
    doc: 'Certificates of the CAs that sign the certificates of servers and clients',
    note: 'While you change the CA, give both, as two files or in one file.',
  }),
  tls: setting({
    kind: choice(['required', 'optional']),
    fallback: 'required',
    group: 'security',
    doc: 'With a certificate: whether this server refuses connections in plain text',
    note: 'optional is for the change to TLS: this server then also dials others in plain text if they speak no TLS.',
  }),
  access: optional({
    kind: path('FILE'),
    unset: 'none: everybody who is let in may do everything',
    group: 'security',
    doc: 'YAML file that says who may do what: see docs/security.md',
  }),
  maxWrongPasswords: setting({
    kind: integer('N', 1, 1_000_000),
    fallback: 10,
    group: 'security',
    doc: 'Wrong passwords a second that one address may send; after more, it cannot connect for 10 s',
    note: 'Members, and addresses with a login in the last day, can always connect.',
  }),
  insecure: setting({
    kind: flag,
    fallback: false,
    group: 'security',
    doc: "Serve dqlite's protocol to other machines without TLS: whoever reaches the port may do everything",
    note: 'For a trusted network. Over HTTP, other machines still get only metrics and health.',
  }),
} as const;
