import { bytes, capital, time } from './format.ts';
import { nameOf, type Server } from './server-names.ts';

/** The fields of a log line. Those that are not text are converted where they are used. */
type Fields = { readonly [name: string]: string | undefined };

/** Names a server by its id, or else by its address. */
type Namer = (id: string | undefined, address?: string) => string;

/**
 * The wording for the log messages that make no sentence on their own, or whose point is in their
 * fields. A cause is appended to each, as it is to all other messages.
 */
export const wordings: { readonly [message: string]: (fields: Fields, server: Namer) => string } = {
  starting: (f) => `this server started, with dqlited ${f.version}`,
  ready: (f) => `this server began to accept clients at ${f.address}`,
  stopping: () => 'this server began to shut down',
  'selected the disk backend for the log': (f) => `this server writes its log with ${f.backend}`,
  'sized for a memory limit': (f) =>
    `this server sized its caches for ${bytes(Number(f.limitBytes))} of memory`,
  'the databases come from the checkpoint': () => 'this server loaded its databases from disk',
  'founded a cluster': () => 'this server founded the cluster',
  'joined the cluster': () => 'this server joined the cluster',
  'this server leads': () => 'this server became the leader',
  'another server leads': (f, server) => `${server(f.leader, f.address)} became the leader`,
  'leadership transferred': () => 'this server transferred its leadership',
  'leadership lost': () => 'this server stopped being the leader',
  'link to peer broke': (f, server) => `the connection to ${server(f.peer, f.address)} was lost`,
  'role changed': (f, server) => `${server(f.server, f.address)} became a ${f.to}`,
  'a member does not follow the log': (f, server) =>
    `${server(f.server)} stopped keeping up with the leader`,
  'the member follows the log again': (f, server) => `${server(f.server)} is keeping up again`,
  'sent the pages that the peer lacked': (f, server) =>
    `${server(f.peer)} was sent ${bytes(Number(f.sentBytes))} to catch up`,
  'a standby has replaced this server as a voter': (f, server) =>
    `${server(f.successor, f.address)} replaced this server as a voter`,
  'removed an unresponsive member: see --forget-after': (f, server) =>
    `${server(f.server, f.address)} was removed after ${time(Number(f.silentMs))} without a response`,
  'refused a server': (f) => `a server at ${f.client} was refused`,
  'scrub of the data directory finished': (f) =>
    `a scrub checked ${bytes(Number(f.readBytes))} on disk, and found ${Number(f.damages) > 0 ? 'damage' : 'no damage'}`,
  'data directory tidied': () => 'this server tidied its data directory',
  'data directory repaired': () => 'this server repaired its data directory',
  'a setting was changed': (f) =>
    `${actor(f.by)} set ${f.name?.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)} to ${f.value}`,
  'DROP TABLE deleted or changed rows of other tables': (f) =>
    `dropping the table ${f.table} of the database ${f.database} ${effectsOfDrop(f)}. ${capital(f.advice ?? '')}`,
  connected: (f) => `${actor(f.name)} connected from ${f.client}`,
  refused: (f) => `${actor(f.name)}${f.client ? ` at ${f.client}` : ''} was refused`,
  'locked out': (f) => `the address ${f.client} was locked out after too many failed logins`,
  'client interrupted': (f) => `${actor(f.name)} interrupted connection ${f.connection}`,
  'cluster changed': (f, server) => `${actor(f.name)} ${clusterChange(f, server)}`,
  'database changed': (f) => `${actor(f.name)} ${databaseChange(f)}`,
  'access changed': (f) => `the permissions were reloaded from ${f.file}`,
  'certificates changed': () => 'this server loaded new certificates',
  'server invited': (f) => `a join token was issued for ${hostsOf(f)}`,
  'certificate issued': (f) => `a certificate was issued for ${hostsOf(f)}`,
};

/** The fields that explain why something happened, and those that say what it happened to. */
const causes = ['err', 'reason', 'because', 'why', 'problem', 'damage'];
const subjects = ['database', 'table', 'file', 'path'];

/**
 * Turns a log line into a sentence. It omits the fields that only help with debugging.
 * @param servers the members, whose ids may be too long to show
 */
export function sentenceOf(
  { fields: json, message }: { readonly fields: string; readonly message: string },
  servers: readonly Server[],
): string {
  const fields: Fields = Object(JSON.parse(json));
  const server: Namer = (id = '', address) => {
    const known = servers.find((one) => String(one.id) === String(id));
    return nameOf(known ?? { id, address: address ?? id });
  };
  const wording = Object.hasOwn(wordings, message) ? wordings[message] : undefined;
  const text = wording?.(fields, server) ?? `${message}${subjectOf(fields, server)}`;
  const cause = causes.map((name) => fields[name]).find((one) => typeof one === 'string' && one);
  const link = cause === fields.because ? ' because' : ':';
  return `${capital(cause === undefined ? text : `${text}${link} ${cause}`).replace(/\.$/, '')}.`;
}

function subjectOf(fields: Fields, server: Namer): string {
  const id = fields.server ?? fields.peer;
  const parts = subjects.flatMap((name) => (fields[name] ? `${name} ${fields[name]}` : []));
  if (id !== undefined) parts.unshift(server(id, fields.address));
  return parts.length === 0 ? '' : ` (${parts.join(', ')})`;
}

/** A user's name never begins a sentence, where it would be capitalized. */
function actor(name: string | undefined): string {
  const isAnonymous = name === undefined || name === 'nobody' || name.startsWith('(');
  return isAnonymous ? 'a client' : `user ${name}`;
}

function clusterChange(fields: Fields, server: Namer): string {
  const { address, database, id, kind, role, setting, value, weight } = fields;
  switch (kind) {
    case 'add':
      return `added ${server(id, address)}`;
    case 'remove':
      return `removed ${server(id, address)}`;
    case 'assign':
      return `made ${server(id, address)} a ${role}`;
    case 'transfer':
      return `transferred leadership to ${Number(id) === 0 ? 'another server' : server(id)}`;
    case 'weight':
      return `set the weight of this server to ${weight}`;
    case 'setting':
      return `set ${setting} to ${value} for the database ${database}`;
    default:
      return id === undefined ? 'changed the cluster' : `changed ${server(id, address)}`;
  }
}

function databaseChange({ copy, database, kind = '' }: Fields): string {
  if (kind === 'copy') return `copied the database ${database} to ${copy}`;
  const verbs: Fields = { create: 'created', drop: 'dropped', import: 'imported' };
  return `${verbs[kind] ?? 'changed'} the database ${database}`;
}

function effectsOfDrop({ children }: Fields): string {
  const tables: readonly Fields[] = Array.isArray(children) ? children : [];
  const effects = tables.flatMap((child) =>
    ['deleted', 'changed'].flatMap((verb) => {
      const rows = Number(child[verb]);
      return rows > 0 ? `${verb} ${rows} ${rows === 1 ? 'row' : 'rows'} of ${child.table}` : [];
    }),
  );
  return new Intl.ListFormat('en').format(effects);
}

function hostsOf({ hosts }: Fields): string {
  return [hosts ?? []].flat().join(' and ') || 'a new server';
}
