import { BatchWriter } from '../../src/protocol/batch.ts';
import { requests } from '../../src/protocol/requests.ts';
import { Writer } from '../../src/protocol/words.ts';
import type { GivenRights } from './identities.ts';
import { frame, parameters, request, text, uint64 } from './wire.ts';

/** The permissions of each role. Keep this in sync with `accessFile`. */
export const roles = {
  server: { changesCluster: true, speaksRaft: true },
  admin: {
    changesCluster: true,
    commitsPages: () => true,
    databases: { shop: 'write', payroll: 'write', new: 'write', leased: 'write' },
  },
  shop: { databases: { shop: 'write' } },
  grafana: { databases: { shop: 'read', new: 'read' } },
  stranger: { known: false },
} as const satisfies Record<string, GivenRights>;

export type Role = keyof typeof roles;

/** An access file that grants each role's permissions to a user of the same name. */
export const accessFile = `
server: server
admin: admin
shop: { shop: write }
grafana: { shop: read, new: read }
`;

const accepted: readonly Role[] = ['server', 'admin', 'shop', 'grafana'];
/** The roles that may read the database "shop". */
export const readers: readonly Role[] = ['admin', 'shop', 'grafana'];
const writers: readonly Role[] = ['admin', 'shop'];
const operators: readonly Role[] = ['server', 'admin'];

/** A request, and the roles that may send it. */
export interface Row {
  readonly send: Buffer;
  readonly allowed: readonly Role[];
  /**
   * Whether this is the first request after the handshake. Otherwise the client opens "shop" first.
   */
  readonly first?: boolean;
}

const both = (id: number, address: string) => Buffer.concat([uint64(id), text(address)]);

/** Builds a dqlited extension request that carries SQL. */
const sqlFrame = (type: number, sql: string, ...rest: Buffer[]) =>
  frame(type, Buffer.concat([uint64(0), text(sql), ...rest]), 128);

/** Builds a page request for the open database, from the words that follow its id. */
const pageFrame = (schema: number, ...words: number[]) =>
  frame(18, Buffer.concat([0, ...words].map((word) => uint64(word))), schema);

const leaseFrame = (schema: number, ...fields: Buffer[]) =>
  frame(18, Buffer.concat([uint64(0), ...fields]), schema);

/** One row for every request type, and several where the outcome depends on the SQL. */
export const rows: Readonly<Record<string, Row>> = {
  leader: { send: request.leader(), allowed: accepted },
  client: { send: request.client(1), allowed: accepted },
  cluster: { send: request.cluster(1), allowed: accepted },
  logs: { send: frame(16, uint64(1), 128), allowed: accepted },
  list: { send: frame(15, uint64(1), 129), allowed: accepted },
  listPage: {
    send: frame(15, Buffer.concat([uint64(1), uint64(10), uint64(0)]), 131),
    allowed: accepted,
  },
  describe: { send: request.describe(), allowed: accepted },
  interrupt: { send: request.interrupt(), allowed: accepted },
  newestEntry: { send: request.newestEntry(), allowed: accepted },
  accept: { send: request.accept(0, 0), allowed: accepted },
  fork: { send: frame(3, uint64(0), 130), allowed: ['admin'] },
  setCounts: { send: frame(3, Buffer.alloc(24), 129), allowed: accepted },
  'open shop': { send: request.open('shop'), allowed: readers, first: true },
  'open payroll': { send: request.open('payroll'), allowed: ['admin'], first: true },
  'open new': { send: request.open('new'), allowed: ['admin'], first: true },
  dump: { send: request.dump('shop'), allowed: readers },
  'dump payroll': { send: request.dump('payroll'), allowed: ['admin'] },
  'checkedDump payroll': { send: frame(15, text('payroll'), 130), allowed: ['admin'] },
  'prepare SELECT': { send: request.prepare('SELECT * FROM t'), allowed: readers },
  'prepare INSERT': { send: request.prepare('INSERT INTO t VALUES (9)'), allowed: writers },
  load: {
    send: frame(15, Buffer.concat([uint64(0), uint64(1), uint64(9), uint64(0)]), 128),
    allowed: writers,
  },
  exec: { send: request.exec(0), allowed: readers },
  query: { send: request.query(0), allowed: readers },
  finalize: { send: request.finalize(0), allowed: readers },
  'execSql INSERT': { send: request.execSql('INSERT INTO t VALUES (8)'), allowed: writers },
  'execSql BEGIN': { send: request.execSql('BEGIN; COMMIT'), allowed: readers },
  'script INSERT': { send: request.script('INSERT INTO t VALUES (9);'), allowed: writers },
  'querySql SELECT': { send: request.querySql('SELECT * FROM t'), allowed: readers },
  'querySql RETURNING': {
    send: request.querySql('DELETE FROM t WHERE 0 RETURNING x'),
    allowed: writers,
  },
  'run SELECT': { send: sqlFrame(9, 'SELECT * FROM t', parameters([])), allowed: readers },
  'run INSERT': { send: sqlFrame(9, 'INSERT INTO t VALUES (7)', parameters([])), allowed: writers },
  'batch SELECT': { send: batchFrame('SELECT * FROM t'), allowed: readers },
  'batch INSERT': { send: batchFrame('INSERT INTO t VALUES (7)'), allowed: writers },
  'inspect SELECT': { send: sqlFrame(4, 'SELECT * FROM t'), allowed: readers },
  pinPages: { send: pageFrame(136), allowed: readers },
  'resumePages to read': { send: pageFrame(137, 0, 0, 0, 0), allowed: readers },
  'resumePages to write': { send: pageFrame(137, 1, 0, 0, 0), allowed: ['admin'] },
  readPages: { send: pageFrame(138, 1, 1), allowed: readers },
  lockPages: { send: pageFrame(139, 1), allowed: ['admin'] },
  queueForPages: { send: pageFrame(140, 0, 0), allowed: ['admin'] },
  unlockPages: { send: pageFrame(141, 0), allowed: readers },
  commitPages: { send: pageFrame(142, 1, 0, 0), allowed: ['admin'] },
  commitOutcome: { send: pageFrame(143, 1, 1, 0), allowed: ['admin'] },
  // The databases of a claim follow its id, name, duration and their number.
  claimLease: {
    send: leaseFrame(160, text('a'.repeat(32)), text('a'), uint64(1000), uint64(1), text('leased')),
    allowed: ['admin'],
  },
  // Without a claim of that id, these three do nothing. See test/run/server/leases.test.ts.
  renewLease: { send: leaseFrame(161, text('')), allowed: accepted },
  leaveLease: { send: leaseFrame(162, text('')), allowed: accepted },
  revokeLease: { send: leaseFrame(164, text('')), allowed: accepted },
  leaseOf: { send: leaseFrame(163, text('shop')), allowed: readers },
  joinLease: { send: leaseFrame(165, text('')), allowed: readers },
  add: { send: request.add(3, 'c:3'), allowed: operators },
  join: { send: frame(12, both(5, 'e:5'), 128), allowed: operators },
  assign: { send: request.assign(2, 1), allowed: operators },
  forceAssign: { send: frame(13, Buffer.concat([uint64(2), uint64(1)]), 128), allowed: operators },
  remove: { send: request.remove(2), allowed: operators },
  forceRemove: { send: frame(14, uint64(2), 128), allowed: operators },
  transfer: { send: request.transfer(2), allowed: operators },
  inquire: {
    send: frame(18, Buffer.concat([uint64(0), text('')]), 128),
    allowed: operators,
  },
  backupSnapshot: {
    send: frame(18, Buffer.concat([uint64(0), text('a'), uint64(0), uint64(0)]), 133),
    allowed: operators,
  },
  compact: {
    send: frame(18, Buffer.concat([uint64(0), uint64(0), uint64(99), text('')]), 152),
    allowed: operators,
  },
  archiveName: { send: frame(18, uint64(0), 135), allowed: accepted },
  flushArchive: {
    send: frame(18, Buffer.concat([uint64(0), text('a'), uint64(0)]), 145),
    allowed: accepted,
  },
  archiveHeartbeat: {
    send: frame(18, Buffer.concat([uint64(0), text('')]), 134),
    allowed: ['server'],
  },
  statistics: {
    send: frame(18, Buffer.concat([uint64(0), text('shop'), uint64(0)]), 144),
    allowed: ['server'],
  },
  page: {
    send: frame(18, Buffer.concat([uint64(0), text('shop'), uint64(1)]), 129),
    allowed: ['server'],
  },
  changes: {
    send: frame(
      18,
      Buffer.concat([uint64(0), text('shop'), text(''), ...[1, 0, 0].map((n) => uint64(n))]),
      132,
    ),
    allowed: ['server'],
  },
  'settings shop': {
    send: frame(18, Buffer.concat([uint64(0), text('shop')]), 130),
    allowed: readers,
  },
  changeSetting: {
    send: frame(18, Buffer.concat([uint64(0), text('shop'), text('changes'), text('off')]), 131),
    allowed: operators,
  },
  // These two have an unknown format, so that they pass the permission check and change nothing.
  manage: {
    send: frame(18, Buffer.concat([uint64(9), text('create'), text('shop'), text('')]), 192),
    allowed: operators,
  },
  revoke: {
    send: frame(18, Buffer.concat([uint64(9), text('database'), text('shop')]), 193),
    allowed: operators,
  },
  usage: { send: frame(18, Buffer.concat([uint64(0), text('{}')]), 194), allowed: accepted },
  addUsage: { send: frame(18, Buffer.concat([uint64(0), text('{}')]), 200), allowed: ['server'] },
  sendUsage: {
    send: frame(18, Buffer.concat([uint64(0), text('shop')]), 201),
    allowed: ['server'],
  },
  finalUsage: { send: frame(18, uint64(0), 202), allowed: [...accepted, 'stranger'] },
  weight: { send: request.weight(4), allowed: operators },
  relay: { send: frame(18, uint64(0), 176), allowed: accepted, first: true },
  relayFor: { send: frame(18, Buffer.alloc(80), 177), allowed: ['server'], first: true },
  endRelay: { send: frame(18, uint64(0), 178), allowed: [...accepted, 'stranger'], first: true },
  park: { send: frame(3, uint64(0), 131), allowed: [...accepted, 'stranger'], first: true },
  describeMember: { send: frame(18, Buffer.alloc(16), 179), allowed: accepted },
  inquireMember: { send: frame(18, Buffer.alloc(16), 181), allowed: ['server'] },
  weighMember: { send: frame(18, Buffer.alloc(24), 180), allowed: operators },
  clusterName: { send: frame(18, uint64(0), 182), allowed: [...accepted, 'stranger'], first: true },
  logIn: {
    send: frame(1, Buffer.concat([text('user'), text('password')]), 129),
    allowed: [...accepted, 'stranger'],
    first: true,
  },
  actFor: { send: frame(1, text('shop'), 128), allowed: ['server'], first: true },
  actForToken: {
    send: frame(
      1,
      text('{"name":"t","all":"read","read":[],"write":[],"expiresAtMs":null,"key":""}'),
      130,
    ),
    allowed: ['server'],
    first: true,
  },
  connect: { send: frame(11, both(2, 'b:2')), allowed: ['server'], first: true },
};

/** Returns whether a response, formatted as `failure CODE TEXT`, denies access. */
export function isRefusal(response: string): boolean {
  // "no database opened" also counts as a denial: the `server` role has no database permissions, so
  // it can never open one.
  return / may (not|only) | not authorized | has no entry | needs the permission |failure 12 no database opened/.test(
    response,
  );
}

function batchFrame(sql: string): Buffer {
  const steps = new BatchWriter();
  steps.add(sql, []);
  const to = new Writer(64);
  requests.write(to, { kind: 'batch', database: 0n, maxBytes: 0, following: 0, ...steps.finish() });
  return to.takeBytes();
}
