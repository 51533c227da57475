import { isMap, isSeq, type Node } from 'yaml';
import { UsageError } from '../../base/errors.ts';
import { parseYaml, scalarText } from '../../base/yaml-file.ts';
import {
  type DatabaseRight,
  noRights,
  type Rights,
  serverRights,
} from '../../gateway/access/access.ts';
import { databaseRights } from '../../gateway/access/grant.ts';
import { nameOfText } from '../../protocol/kinds.ts';
import { type PasswordHash, parsePasswordHash } from './password-hash.ts';

/** The permissions and password hash that the access file assigns to one name. */
export interface AccessEntry {
  readonly rights: Rights;
  readonly password: PasswordHash | undefined;
  /** The entry as written in the file, used to detect changes on reload. */
  readonly text: string;
}

/** The entries of an access file, keyed by name. */
export type AccessEntries = ReadonlyMap<string, AccessEntry>;

const roles: { readonly [role: string]: Rights | undefined } = {
  server: serverRights,
  admin: {
    ...noRights,
    known: true,
    changesCluster: true,
    rightTo: () => 'write',
    commitsPages: () => true,
    ignoresSuspension: true,
  },
};

/** The levels of access to one database. `pages` and `manage` each add to `write`. */
const levels = ['read', 'write', 'pages', 'manage'] as const;

type Level = (typeof levels)[number];

const entryForm = 'server, admin, or database permissions such as { shop: write }';

/**
 * Parses an access file. Each line maps a name to its permissions: `server`, `admin`, or a list of
 * databases with the access level for each.
 * @throws UsageError with the offending line and the expected form
 */
export function parseAccessFile(text: string, path: string): AccessEntries {
  const { contents, lineOf, mistake: found } = parseYaml(text);
  const mistake = (line: number, what: string): UsageError =>
    new UsageError(`${path}, line ${line}: ${what}`);
  if (found !== undefined) {
    const star = text.split('\n').findIndex((line) => /^(?:[^#]*[{,\s])?\*/.test(line));
    throw star < 0 ? mistake(found.line, found.what) : mistake(star + 1, 'write "*" in quotes');
  }
  if (!isMap(contents) || contents.items.length === 0) {
    const next = 'add lines like "ops: admin"';
    throw mistake(lineOf(contents), `nobody could connect with this file: ${next}`);
  }
  const entries = new Map<string, AccessEntry>();
  for (const { key, value } of contents.items) {
    const name = scalarText(key);
    const node = value as Node | null;
    const at = lineOf(node ?? key);
    const fail = (what: string): never => {
      throw mistake(at, what);
    };
    if (name === undefined || name === '') return fail('a line begins with a name: "ops: admin"');
    entries.set(name, { ...parseEntry(name, node, fail), text: String(value) });
  }
  return entries;
}

/**
 * Throws an error that cites the line. The message must not quote values, because a password may
 * have been written in the wrong place.
 */
type Fail = (what: string) => never;

function parseEntry(name: string, node: Node | null, fail: Fail): Omit<AccessEntry, 'text'> {
  if (!isMap(node)) {
    const rights = roleNamed(scalarText(node));
    if (rights !== undefined) return { rights, password: undefined };
    return fail(`"${name}" must be ${entryForm}`);
  }
  const databases = new Map<string, readonly Level[]>();
  let role: Rights | undefined;
  let password: PasswordHash | undefined;
  for (const { key, value } of node.items) {
    const [what, text] = [scalarText(key) ?? '', scalarText(value) ?? ''];
    // Without a space after the colon, YAML parses the value as part of the key. The value may be a
    // password, so don't quote the key.
    if (text === '' && !isSeq(value))
      return fail(`"${name}" has a name without a value: a space must follow each colon`);
    const granted = levelsIn(value);
    // A key is normally a database name, but `role` and `password` are keywords. A database may
    // have one of those names too, so first check whether the value is an access level,
    // and only then treat the key as a keyword.
    if (granted !== undefined) databases.set(nameOfText(what), granted);
    else if (what.toLowerCase() === 'role' && roleNamed(text) !== undefined) role = roleNamed(text);
    else if (what.toLowerCase() === 'password') {
      password = parsePasswordHash(text);
      const next = '`dqlited access password` prints the text for a password';
      if (password === undefined) return fail(`the password of "${name}" is not a hash: ${next}`);
    } else
      return fail(
        `the permission of "${name}" for "${what}" must be read, write or manage, or pages for dqlited run, or a list such as [pages, manage]`,
      );
  }
  if (role !== undefined && databases.size > 0) {
    return fail(`"${name}" has a role, which covers all databases: remove its list of databases`);
  }
  return { rights: role ?? rightsTo(databases), password };
}

/** Parses a level or a list of levels. Returns undefined for anything else. */
function levelsIn(node: unknown): readonly Level[] | undefined {
  const found = (isSeq(node) ? node.items : [node]).map((item) =>
    levels.find((one) => one === scalarText(item)?.toLowerCase()),
  );
  return found.length > 0 && found.every((one) => one !== undefined) ? found : undefined;
}

function roleNamed(text: string | undefined): Rights | undefined {
  const name = text?.toLowerCase() ?? '';
  return Object.hasOwn(roles, name) ? roles[name] : undefined;
}

/** A name that ends in `*` is a pattern. An exact name wins, and after it the longest pattern. */
function rightsTo(databases: ReadonlyMap<string, readonly Level[]>): Rights {
  const patterns = [...databases]
    .filter(([name]) => name.endsWith('*'))
    .map(([name, granted]) => ({ prefix: name.slice(0, -1), granted }))
    .sort((a, b) => b.prefix.length - a.prefix.length);
  const levelsOf = (name: string): readonly Level[] | undefined =>
    databases.get(name) ?? patterns.find(({ prefix }) => name.startsWith(prefix))?.granted;
  const rightTo = (name: string): DatabaseRight | undefined => {
    const granted = levelsOf(name);
    return granted && (granted.every((level) => level === 'read') ? 'read' : 'write');
  };
  return {
    ...databaseRights(rightTo),
    commitsPages: (name) => levelsOf(name)?.includes('pages') === true,
    ...([...databases.values()].flat().includes('manage') && {
      manages: (name) => levelsOf(name)?.includes('manage') === true,
    }),
  };
}
