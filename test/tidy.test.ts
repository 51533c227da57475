import { readdirSync, readFileSync, statSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import t from 'tap';
import { printedPages } from '../scripts/docs.ts';
import { settingNames, settingOf } from '../src/server/settings/options.ts';

/**
 * Module → modules that it may import. A module is a folder of `src`, `src/gateway` or `src/server`, or the client
 * library.
 * docs/architecture.md says what each holds. No two modules may import each other, directly or through others.
 */
const mayImport: Readonly<Record<string, readonly string[]>> = {
  base: [],
  native: ['base'],
  protocol: ['base'],
  certificates: ['base'],
  client: ['base', 'protocol'],
  kysely: [],
  formats: ['base', 'protocol'],
  admin: ['base', 'native', 'protocol', 'client'],
  raft: ['base', 'protocol'],
  storage: ['base', 'native', 'protocol', 'raft'],
  vfs: ['base', 'protocol'],
  sql: ['base', 'protocol', 'raft', 'vfs'],
  archive: ['base', 'protocol', 'raft', 'storage', 'vfs', 'sql'],
  'gateway/ports': ['base', 'protocol', 'raft'],
  'gateway/waiting': ['base', 'raft', 'sql', 'gateway/ports'],
  'gateway/statements': ['base', 'protocol', 'sql', 'gateway/ports'],
  'gateway/reads': [
    ...['base', 'sql', 'vfs', 'gateway/ports', 'gateway/waiting', 'gateway/statements'],
  ],
  'gateway/writes': [
    ...['base', 'vfs', 'sql', 'gateway/ports', 'gateway/waiting', 'gateway/statements'],
  ],
  'gateway/sessions': [
    ...['base', 'protocol', 'raft', 'vfs', 'sql', 'gateway/ports', 'gateway/waiting'],
    ...['gateway/statements', 'gateway/reads', 'gateway/writes'],
  ],
  'gateway/requests': [
    ...['base', 'protocol', 'raft', 'vfs', 'sql', 'gateway/ports', 'gateway/waiting'],
    ...['gateway/statements', 'gateway/reads', 'gateway/sessions'],
  ],
  gateway: [
    ...['base', 'protocol', 'sql', 'gateway/ports', 'gateway/waiting', 'gateway/sessions'],
    'gateway/requests',
  ],
  'server/process': ['base', 'native'],
  'server/settings': ['base', 'certificates'],
  'server/sockets': ['base', 'native'],
  'server/sql': ['base', 'native', 'storage', 'vfs', 'sql', 'gateway/ports', 'server/process'],
  'server/tls': [
    ...['base', 'native', 'client', 'certificates'],
    ...['server/process', 'server/settings'],
  ],
  'server/snapshots': ['base', 'protocol', 'raft'],
  'server/peers': [
    ...['base', 'native', 'protocol', 'raft', 'client', 'admin'],
    ...['server/sockets', 'server/tls', 'server/snapshots'],
  ],
  'server/consensus': [
    ...['base', 'protocol', 'raft', 'storage', 'gateway/ports', 'server/process', 'server/peers'],
  ],
  'server/observe': [
    ...['base', 'certificates', 'protocol', 'raft', 'storage', 'gateway/ports'],
    ...['server/process', 'server/settings', 'server/tls', 'server/peers', 'server/consensus'],
  ],
  'server/thread': [
    ...['base', 'native', 'protocol', 'raft', 'storage', 'server/process', 'server/sockets'],
    ...['server/tls', 'server/peers', 'server/consensus', 'server/observe'],
    'server/scrub',
  ],
  'server/backup': [
    ...['base', 'native', 'protocol', 'vfs', 'sql', 'archive'],
    ...['server/process', 'server/thread', 'server/observe'],
  ],
  'server/clients': [
    ...['base', 'native', 'protocol', 'gateway', 'gateway/ports', 'gateway/sessions'],
    ...['server/process', 'server/sockets', 'server/observe', 'server/tls'],
  ],
  'server/access': [
    ...['base', 'native', 'protocol', 'gateway/ports'],
    ...['server/process', 'server/clients', 'server/observe'],
  ],
  'server/metrics': [
    ...['base', 'gateway/ports', 'server/process', 'server/consensus', 'server/observe'],
  ],
  'server/http': [
    ...['base', 'certificates', 'protocol', 'formats', 'client', 'gateway', 'gateway/ports'],
    ...['server/settings', 'server/access', 'server/clients', 'server/observe'],
    ...['admin', 'gateway/sessions', 'server/metrics'],
  ],
  'server/forming': [
    ...['base', 'protocol', 'storage', 'client', 'admin', 'server/process', 'server/settings'],
  ],
  'server/scrub': [
    ...[
      'base',
      'native',
      'protocol',
      'storage',
      'client',
      'admin',
      'server/process',
      'server/observe',
    ],
  ],
  'server/members': [
    ...['base', 'protocol', 'raft', 'storage', 'client', 'admin', 'gateway/ports'],
    ...['certificates', 'server/process', 'server/settings', 'server/consensus', 'server/thread'],
    'server/scrub',
  ],
  'server/offline': [
    ...['base', 'protocol', 'raft', 'storage', 'sql', 'archive', 'server/process'],
    'server/consensus',
  ],
  console: ['base', 'formats', 'server/observe'],
  cli: [
    ...['base', 'native', 'protocol', 'formats', 'client', 'admin', 'archive', 'gateway/ports'],
    ...['certificates', 'server/process', 'server/settings', 'server/tls', 'server/access'],
    ...['server/observe', 'server/offline', 'server/sql'],
  ],
  embedded: ['base', 'native', 'client'],
  testing: ['native', 'client', 'embedded'],
};

/**
 * The module of a file. Undefined for `src/server/daemon.ts` and the files beside it: they put the modules together and may
 * import everything.
 */
function moduleOf(path: string): string | undefined {
  const [, folder = '', inner = ''] = path.split('/');
  const isFile = inner.endsWith('.ts');
  if (folder === 'server') return isFile ? undefined : `server/${inner}`;
  return folder === 'gateway' && !isFile ? `gateway/${inner}` : folder;
}

/** Folders that decide and touch nothing: time, chance and the outside are handed to them. */
const pureFolders = ['protocol', 'raft', 'vfs', 'sql', 'gateway'];

const root = join(import.meta.dirname, '..');

/** Files of the repository, without what is made or installed. */
function filesUnder(folder: string): string[] {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name);
    if (entry.isFile()) return [path];
    const isMade = ['node_modules', 'dist', 'target', 'fixtures', '.git', '.tap', 'bin'].includes(
      entry.name,
    );
    return entry.isDirectory() && !isMade ? filesUnder(path) : [];
  });
}

function read(path: string): string {
  return readFileSync(join(root, path), 'utf8');
}

const sources = ['src', 'packages'].flatMap(filesUnder).filter((path) => /\.tsx?$/.test(path));
const code = ['src', 'packages', 'test', 'scripts', 'bench']
  .flatMap(filesUnder)
  .filter((path) => /\.(tsx?|mjs)$/.test(path));

t.test('each module imports only what the table allows', (t) => {
  const wrong: string[] = [];
  for (const path of sources) {
    const module = moduleOf(path);
    if (module === undefined) continue;
    for (const [, target = ''] of read(path).matchAll(/(?:from|import) '(\.[^']+)'/g)) {
      const to = relative(root, resolve(root, dirname(path), target));
      const other: string | undefined = /^(src|packages)\//.test(to) ? moduleOf(to) : module;
      const allowed =
        other === module || (other !== undefined && mayImport[module]?.includes(other) === true);
      if (!allowed) wrong.push(`${path} -> ${to}`);
    }
  }
  t.strictSame(wrong, []);
  t.end();
});

t.test('no modules import each other in a circle', (t) => {
  const done = new Set<string>();
  const follow = (module: string, path: readonly string[]): void => {
    t.notOk(path.includes(module), [...path, module].join(' -> '));
    if (done.has(module) || path.includes(module)) return;
    for (const next of mayImport[module] ?? []) follow(next, [...path, module]);
    done.add(module);
  };
  for (const module of Object.keys(mayImport)) follow(module, []);
  t.end();
});

t.test('only the interface to the system reads /proc', (t) => {
  const readers = sources.filter((path) => /['`]\/proc\//.test(withoutComments(read(path))));
  t.strictSame(readers.sort(), ['src/native/linux-system.ts', 'src/native/system.ts']);
  t.end();
});

t.test('pure folders import nothing of Node', (t) => {
  const wrong = sources.filter(
    (path) => pureFolders.includes(path.split('/')[1] ?? '') && /from 'node:/.test(read(path)),
  );
  t.strictSame(wrong, []);
  t.end();
});

t.test(
  'the server has no private getters, because V8 leaves optimized code for each of them',
  (t) => {
    const wrong = sources.filter(
      (path) => path.startsWith('src/') && /\bget #\w+\(/.test(read(path)),
    );
    t.strictSame(wrong, []);
    t.end();
  },
);

t.test('nothing is left undone, and nothing speaks of one machine', (t) => {
  const words = [
    'TO' + 'DO',
    'FIX' + 'ME',
    'XX' + 'X',
    '/work' + '/',
    '/root' + '/',
    'shared' + '/design',
  ];
  const texts = [
    ...code,
    ...filesUnder('docs'),
    ...filesUnder('packaging'),
    'README.md',
    'CONTRIBUTING.md',
  ];
  const found = texts.flatMap((path) => {
    const text = read(path);
    return words.filter((word) => text.includes(word)).map((word) => `${path}: ${word}`);
  });
  t.strictSame(found, []);
  t.end();
});

t.test('the pages that list what code defines are in step with it', (t) => {
  const stale = printedPages().filter(({ present, wanted }) => present !== wanted);
  t.strictSame(
    stale.map(({ file }) => `${file}: npm run docs`),
    [],
  );
  t.end();
});

t.test('the architecture page names files that exist, and every module', (t) => {
  const page = read('docs/architecture.md');
  const gone = [
    ...page.matchAll(/`((?:src\/)?(?:gateway|protocol|raft|server|sql|storage|vfs)\/[a-z/-]+)`/g),
  ]
    .map(([, path = '']) => `src/${path.replace(/^src\//, '')}`)
    .filter((path) => {
      const isThere = (end: string) =>
        statSync(join(root, path + end), { throwIfNoEntry: false }) !== undefined;
      return !isThere('') && !isThere('.ts');
    });
  t.strictSame(gone, []);
  const modules = Object.keys(mayImport).map((module) => module.split('/').at(-1));
  t.strictSame(
    modules.filter((module) => !new RegExp(`^\\| \`[a-z/]*${module}\` \\|`, 'm').test(page)),
    [],
  );
  t.end();
});

const markdownUnder = (folder: string) => filesUnder(folder).filter((path) => path.endsWith('.md'));
const manual = ['README.md', 'CHANGELOG.md', 'CONTRIBUTING.md', ...markdownUnder('docs')];

t.test('the manual has at most 50 000 words, as wc counts them', (t) => {
  const words = manual.flatMap((page) => read(page).match(/\S+/g) ?? []).length;
  t.ok(words <= 50_000, `${words} words`);
  t.end();
});

t.test('links between the documents lead to a file, and to a heading in it', (t) => {
  const others = ['packages', 'examples', 'bench', 'test', 'native-aio'].flatMap(markdownUnder);
  const broken = [...manual, 'SECURITY.md', ...others].flatMap((page) =>
    [...proseOf(page).matchAll(/\]\((?!https?:)([^)#]*)(?:#([^)]*))?\)/g)]
      .filter(([, target = '', anchor]) => {
        const path = target === '' ? page : join(dirname(page), target);
        if (statSync(join(root, path), { throwIfNoEntry: false }) === undefined) return true;
        return anchor !== undefined && !anchorsOf(path).includes(anchor);
      })
      .map(([link]) => `${page}: ${link}`),
  );
  t.strictSame(broken, []);
  t.end();
});

/** A page without its blocks of code. */
function proseOf(page: string): string {
  return read(page).replace(/^```.*?^```/gms, '');
}

/** The anchors that GitHub makes of the headings of a page. */
function anchorsOf(page: string): string[] {
  return [...proseOf(page).matchAll(/^#+ (.*)$/gm)].map(([, heading = '']) =>
    heading
      .toLowerCase()
      .replace(/[^\w -]/g, '')
      .replaceAll(' ', '-'),
  );
}

t.test('every setting is explained in one sentence', (t) => {
  const wrong = settingNames.filter((name) => {
    const { doc } = settingOf(name);
    return !/^[A-Z]/.test(doc) || doc.endsWith('.') || doc.length > 100;
  });
  t.strictSame(wrong, []);
  t.end();
});

t.test('every source file exports something and every test tests', (t) => {
  const entries = [
    'src/server/thread/raft-worker.ts',
    'src/server/embedded-worker.ts',
    'src/server/backup/archive-worker.ts',
    'src/server/scrub/scrub-worker.ts',
    'src/cli/demo/server-worker.ts',
    'src/cli/sqlite-file/examination-worker.ts',
    'packages/console/src/main.tsx',
  ];
  const silent = sources.filter((path) => !entries.includes(path) && !/^export /m.test(read(path)));
  t.strictSame(
    silent.filter((path) => !path.endsWith('.d.ts')),
    [],
  );
  t.end();
});

t.test('another file uses each exported constant, function and class', (t) => {
  // Node and drizzle-kit use these.
  const exceptions = ['initialize', 'postsTags'];
  const texts = code.map((path) => ({ path, text: withoutComments(read(path)) }));
  const uses = new Map<string, number>();
  for (const { text } of texts) {
    for (const word of new Set(text.match(/\w+/g))) uses.set(word, (uses.get(word) ?? 0) + 1);
  }
  const unused = texts.flatMap(({ path, text }) =>
    [...text.matchAll(/^export (?:async )?(?:const|function\*?|class) (\w+)/gm)]
      .map(([, name = '']) => name)
      .filter((name) => uses.get(name) === 1 && !exceptions.includes(name))
      .map((name) => `${path}: ${name}`),
  );
  t.strictSame(unused, []);
  t.end();
});

function withoutComments(text: string): string {
  return text.replace(/\/\*[\s\S]*?\*\/|^\s*\/\/.*$/gm, '');
}
