import { readdirSync, readFileSync, statSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import t from 'tap';
import { printedPages } from '../scripts/docs.ts';
import { settingNames, settingOf } from '../src/settings/options.ts';
import { core, isOptional } from './support/layers.ts';

/**
 * Maps each module to the modules that it may import besides `base`. Import cycles are not allowed.
 */
const imports = {
  base: '',
  protocol: '',
  raft: 'protocol',
  'vfs/checkpoint': 'protocol raft',
  wire: 'protocol',
  'runtime/native': 'wire',
  'wire/queries': 'protocol runtime/native wire',
  'runtime/rpc': '',
  storage: 'protocol raft vfs/checkpoint runtime/native',
  vfs: 'protocol vfs/checkpoint',
  'changes/diff': 'protocol',
  sql: 'protocol vfs',
  replica: 'protocol raft vfs/checkpoint vfs sql',
  'gateway/access': 'protocol',
  'gateway/ports': 'protocol raft gateway/access',
  'gateway/statements': 'protocol sql gateway/ports gateway/access',
  'gateway/waiting': 'sql gateway/ports gateway/access',
  'gateway/pool': 'vfs sql replica gateway/ports',
  'gateway/reads':
    'vfs sql replica gateway/pool gateway/ports gateway/access gateway/statements gateway/waiting',
  'gateway/writes': 'protocol vfs sql replica gateway/ports gateway/access gateway/waiting',
  'gateway/execution':
    'protocol vfs sql gateway/ports gateway/access gateway/waiting gateway/statements gateway/pool gateway/reads gateway/writes',
  'gateway/sessions':
    'protocol vfs sql replica gateway/ports gateway/access gateway/statements gateway/waiting gateway/pool gateway/reads gateway/writes gateway/execution',
  'gateway/requests':
    'protocol raft vfs sql replica gateway/ports gateway/access gateway/statements gateway/waiting gateway/pool gateway/reads gateway/execution gateway/sessions',
  gateway:
    'protocol sql replica gateway/ports gateway/access gateway/waiting gateway/sessions gateway/requests',
  'sql-extensions': 'vfs sql',
  'undo/recording': 'protocol vfs sql',
  'statistics/normalize': 'sql',
  statistics:
    'protocol sql replica gateway/statements gateway/waiting gateway/sessions runtime/slices statistics/normalize wire wire/queries',
  usage:
    'protocol replica gateway/ports gateway/access gateway/statements gateway/waiting gateway/sessions gateway/requests runtime/slices wire wire/queries',
  'run/server':
    'protocol vfs sql replica gateway/ports gateway/access gateway/waiting gateway/reads gateway/writes gateway/sessions gateway/requests observe',
  client: 'protocol wire',
  admin: 'formats protocol vfs runtime/native client wire wire/queries',
  'archive/store': 'storage',
  'archive/format': 'archive/store protocol storage vfs',
  'archive/restore': 'runtime/process archive/format protocol replica runtime/native storage vfs',
  'archive/lease': 'archive/format archive/store',
  'archive/erasure': 'archive/format archive/lease archive/restore protocol storage vfs',
  'archive/writer':
    'archive/erasure archive/format archive/lease archive/restore archive/store protocol raft vfs/checkpoint',
  formats: 'protocol',
  'cluster/catch-up': 'protocol raft',
  'runtime/sockets': 'runtime/native runtime/process',
  'security/certificates': 'runtime/native',
  settings: 'security/certificates',
  'runtime/process': 'runtime/native',
  'security/tls': 'runtime/native security/certificates settings runtime/process wire',
  'cluster/peers':
    'protocol raft runtime/native cluster/catch-up runtime/sockets security/tls wire wire/queries',
  'cluster/consensus':
    'protocol raft vfs/checkpoint replica storage gateway/ports gateway/access cluster/peers',
  observe:
    'protocol raft storage gateway/ports gateway/access security/certificates settings runtime/process security/tls cluster/peers cluster/consensus',
  'changes/feed': 'protocol storage vfs replica changes/diff formats runtime/slices observe wire',
  'admin/offline':
    'changes/diff changes/feed protocol raft vfs/checkpoint storage vfs replica archive/format archive/restore gateway/ports gateway/access runtime/native runtime/process cluster/consensus',
  'sql-loader':
    'runtime/native storage vfs sql sql-extensions statistics/normalize undo/recording runtime/process',
  'frontends/relay': 'protocol gateway/ports gateway/access gateway/sessions runtime/sockets wire',
  'frontends/dqlite':
    'frontends/relay protocol runtime/native gateway/ports gateway/access gateway/sessions gateway runtime/sockets runtime/process security/tls observe',
  'security/access':
    'protocol runtime/native gateway/ports gateway/access runtime/process observe frontends/dqlite',
  schema: 'protocol sql sql-loader',
  'statistics/explain': 'schema protocol runtime/native runtime/process sql sql-loader',
  'sqlite-file':
    'schema changes/diff protocol vfs sql sql-extensions admin formats sql-loader wire runtime/process',
  run: 'protocol runtime/native admin wire wire/queries',
  undo: 'undo/recording protocol vfs sql storage archive/format archive/restore archive/lease changes/diff formats client admin runtime/process wire wire/queries',
  follow: 'protocol vfs client wire admin/offline runtime/native runtime/process',
  cli: 'follow undo sql changes/diff changes/feed schema statistics/explain run sqlite-file protocol runtime/native client admin archive/store archive/erasure archive/format archive/restore formats security/certificates settings runtime/process observe admin/offline security/access wire wire/queries',
  'cluster/forming': 'runtime/native protocol storage settings runtime/process wire wire/queries',
  'cluster/scrub':
    'protocol runtime/rpc runtime/process runtime/native storage vfs replica observe wire wire/queries',
  'cluster/raft-thread':
    'protocol raft vfs/checkpoint runtime/rpc replica runtime/native storage runtime/sockets runtime/process cluster/peers cluster/consensus observe cluster/scrub',
  'cluster/members/identity': 'protocol raft storage settings runtime/process cluster/forming',
  'cluster/members/view':
    'protocol raft storage replica gateway/ports gateway/access settings runtime/process cluster/consensus cluster/raft-thread wire wire/queries',
  'cluster/members/joining':
    'protocol raft storage gateway/ports gateway/access settings runtime/process cluster/raft-thread cluster/members/view wire wire/queries',
  'cluster/members/integrity':
    'protocol raft storage vfs replica settings runtime/process cluster/raft-thread cluster/members/identity wire wire/queries',
  'cluster/members/leading':
    'protocol raft gateway/ports gateway/access settings runtime/process cluster/consensus cluster/raft-thread cluster/members/integrity cluster/members/view wire wire/queries',
  console: 'protocol statistics/explain formats observe',
  embedded: 'runtime/native runtime/process client wire',
  'observe/metrics': 'gateway/ports gateway/access runtime/process cluster/consensus observe',
  'runtime/slices': 'formats',
  'frontends/forwarding':
    'protocol gateway/ports gateway/access gateway formats runtime/slices wire',
  'changes/pages': 'protocol vfs replica',
  'changes/live':
    'protocol vfs replica gateway/ports gateway/access gateway/sessions frontends/forwarding formats runtime/slices observe',
  'frontends/http':
    'schema statistics/explain sqlite-file changes/diff changes/feed changes/pages sql changes/live frontends/forwarding runtime/native runtime/process runtime/slices runtime/sockets protocol gateway/ports gateway/access gateway/sessions gateway admin formats security/certificates settings observe frontends/dqlite security/access security/tls wire',
  kysely: '',
  'archive/thread':
    'protocol runtime/rpc runtime/native vfs replica archive/format archive/restore archive/lease archive/writer runtime/process observe cluster/raft-thread',
  testing: 'runtime/native client embedded',
};

const mayImport: Readonly<Record<string, readonly string[]>> = Object.fromEntries(
  Object.entries(imports).map(([module, others]) => [
    module,
    module === 'base' ? [] : ['base', ...(others.match(/\S+/g) ?? [])],
  ]),
);

/**
 * Returns the module of a file, or undefined for `src/server`, which wires the modules together and
 * may import any of them.
 */
function moduleOf(path: string): string | undefined {
  const [, ...names] = path.split('/');
  if (names[0] === 'server') return undefined;
  const prefixes = [3, 2].map((depth) => names.slice(0, depth).join('/'));
  return prefixes.find((prefix) => prefix in imports) ?? names[0];
}

/**
 * The source directories whose code does no I/O. The clock, randomness and everything external are
 * injected.
 */
const pureDirectories = [
  'runtime/rpc',
  'protocol',
  'raft',
  'vfs',
  'changes/diff',
  'sql',
  'replica',
  'gateway',
  'sql-extensions',
  'run/server',
  'undo/recording',
];

const root = join(import.meta.dirname, '..');

/** Lists the files under a directory, excluding generated and installed ones. */
function filesUnder(directory: string): string[] {
  return readdirSync(join(root, directory), { withFileTypes: true }).flatMap((entry) => {
    const path = join(directory, entry.name);
    if (entry.isFile()) return [path];
    const isMade = ['node_modules', 'dist', 'target', 'fixtures', '.git', '.tap', 'bin'].includes(
      entry.name,
    );
    return entry.isDirectory() && !isMade ? filesUnder(path) : [];
  });
}

/** Computes a result only once for each file, because many checks and links lead to the same. */
function perFile<T>(compute: (path: string) => T): (path: string) => T {
  const results = new Map<string, T>();
  return (path) => {
    if (!results.has(path)) results.set(path, compute(path));
    return results.get(path) as T;
  };
}

const read = perFile((path) => readFileSync(join(root, path), 'utf8'));

const sources = ['src', 'packages'].flatMap(filesUnder).filter((path) => /\.tsx?$/.test(path));
const code = ['src', 'packages', 'test', 'scripts', 'bench']
  .flatMap(filesUnder)
  .filter((path) => /\.(tsx?|mjs)$/.test(path));

/** Matches lazy imports too. */
const anyImport = /(?:from |import[ (])'(\.[^']+)'/g;

/** Returns the repository files that a file imports. */
function importsOf(path: string, pattern = /(?:from|import) '(\.[^']+)'/g): string[] {
  return [...read(path).matchAll(pattern)].map(([, target = '']) =>
    relative(root, resolve(root, dirname(path), target)),
  );
}

t.test('each module imports only what the table allows', (t) => {
  const wrong: string[] = [];
  for (const path of sources) {
    const module = moduleOf(path);
    if (module === undefined) continue;
    for (const to of importsOf(path)) {
      const other: string | undefined = /^(src|packages)\//.test(to) ? moduleOf(to) : module;
      const allowed =
        other === module || (other !== undefined && mayImport[module]?.includes(other) === true);
      if (!allowed) wrong.push(`${path} -> ${to}`);
    }
  }
  t.strictSame(wrong, []);
  t.end();
});

t.test('the core reaches no optional feature, not even lazily or through other modules', (t) => {
  const chains = new Map(sources.filter((path) => core.test(path)).map((path) => [path, path]));
  const wrong: string[] = [];
  for (const [path, chain] of chains) {
    for (const to of importsOf(path, anyImport)) {
      if (isOptional(to)) wrong.push(`${chain} -> ${to}`);
      else if (!chains.has(to)) chains.set(to, `${chain} -> ${to}`);
    }
  }
  t.ok(chains.has('src/base/errors.ts'), 'the imports were followed');
  t.strictSame(wrong, []);
  t.end();
});

t.test('storage knows the archive only as a reader of the log', (t) => {
  // Advice to operators may mention it.
  const namesIn = (path) => withoutComments(read(path)).replace(/(['`]).*\1/g, '');
  const files = sources.filter((path) => path.startsWith('src/storage/'));
  t.strictSame(
    files.filter((path) => /archiv/i.test(namesIn(path))),
    [],
  );
  t.end();
});

t.test('the core knows undo only as a recorder of writes', (t) => {
  // The import rules cannot see a flag or a field that serves undo, so this looks for its vocabulary.
  const vocabulary =
    /dqlited[ _](undo|history|same_row)|#undo\)|undo\/|reuse[ -]?(note|recorder)|\.reuse\b|emptyNote|destructive|isWatched|watchedWrite|rowWatcher\b(?!:\n)|sameRowAlias/i;
  const files = filesUnder('src').filter((path) => core.test(path));
  t.strictSame(
    files.filter((path) => vocabulary.test(read(path))),
    [],
  );
  t.end();
});

/** The files of src/ that the client may import, besides the wire connection. */
const sharedWithClient = {
  base: [
    'address',
    'backoff',
    'error-table',
    'errors',
    'failed-transaction',
    'fair-limit',
    'row-patch',
    'savepoints',
    'signals',
    'sql-hints',
    'sql-kinds',
    'sql-lexer',
    'sql-names',
    'sql-pragmas',
    'sql-statements',
    'sqlite-code-names',
    'text-cache',
    'text-file',
  ],
  protocol: [
    'database-usage',
    'batch',
    'framer',
    'kinds',
    'open-flags',
    'parameters',
    'relay',
    'requests',
    'responses',
    'values',
    'words',
  ],
};

t.test('the client imports only the files that are shared with it', (t) => {
  const isInClient = (path) => ['client', 'wire'].includes(moduleOf(path));
  const imported = sources
    .filter(isInClient)
    .flatMap((path) => importsOf(path))
    .filter((path) => !isInClient(path));
  const shared = Object.entries(sharedWithClient).flatMap(([directory, names]) =>
    names.map((name) => `src/${directory}/${name}.ts`),
  );
  t.strictSame([...new Set(imported)].sort(), shared.sort());
  t.end();
});

t.test('the server uses the client through one entry point', (t) => {
  // These use the public API, as any application does.
  const applications = /^src\/(embedded|testing|cli\/demo)\//;
  const wrong = sources
    .filter((path) => path.startsWith('src/') && moduleOf(path) !== 'client')
    .flatMap((path) =>
      importsOf(path, anyImport)
        .filter((to) => moduleOf(to) === 'client' && to !== 'src/client/internal.ts')
        .filter((to) => to !== 'src/client/index.ts' || !applications.test(path))
        .map((to) => `${path} -> ${to}`),
    );
  t.strictSame(wrong, []);
  t.end();
});

t.test('the packages depend on src/, and never the reverse', (t) => {
  const wrong = sources
    .filter((path) => path.startsWith('src/'))
    .filter((path) => importsOf(path, anyImport).some((to) => to.startsWith('packages/')));
  t.strictSame(wrong, []);
  t.end();
});

t.test('no modules import each other in a circle', (t) => {
  const circles: string[] = [];
  const done = new Set<string>();
  const follow = (module: string, path: readonly string[]): void => {
    if (path.includes(module)) circles.push([...path, module].join(' -> '));
    if (done.has(module) || path.includes(module)) return;
    for (const next of mayImport[module] ?? []) follow(next, [...path, module]);
    done.add(module);
  };
  for (const module of Object.keys(mayImport)) follow(module, []);
  t.strictSame(circles, []);
  t.end();
});

t.test('no files import each other in a circle, not even types', (t) => {
  const circles: string[] = [];
  const done = new Set<string>();
  const follow = (path: string, way: readonly string[]): void => {
    if (way.includes(path)) circles.push([...way.slice(way.indexOf(path)), path].join(' -> '));
    if (done.has(path)) return;
    done.add(path);
    for (const next of importsOf(path)) follow(next, [...way, path]);
  };
  for (const path of sources) follow(path, []);
  t.strictSame(circles, []);
  t.end();
});

t.test('errors of the table are identified by their names, not their messages', (t) => {
  const comparison = /(?:[=!]==|With\(|includes\(|indexOf\()\s*errorTable\S+\.message/;
  t.strictSame(
    sources.filter((path) => comparison.test(read(path))),
    [],
  );
  t.end();
});

t.test('only the interface to the system reads /proc', (t) => {
  const readers = sources.filter((path) => /['`]\/proc\//.test(withoutComments(read(path))));
  t.strictSame(readers.sort(), [
    'src/runtime/native/linux-process.ts',
    'src/runtime/native/linux-system.ts',
    'src/runtime/native/system.ts',
  ]);
  t.end();
});

t.test('signals are combined in one place, which keeps their time limits alive', (t) => {
  const inNode = sources.filter((path) => !path.startsWith('packages/console/'));
  const callers = inNode.filter((path) => read(path).includes('AbortSignal.any('));
  t.strictSame(callers, ['src/base/signals.ts']);
  t.end();
});

t.test('pure modules import nothing from Node.js', (t) => {
  const wrong = sources.filter(
    (path) =>
      pureDirectories.some((directory) => path.startsWith(`src/${directory}/`)) &&
      /from 'node:/.test(read(path)),
  );
  t.strictSame(wrong, []);
  t.end();
});

t.test(
  'the server has no private getters, because V8 leaves optimized code for each of them',
  (t) => {
    const wrong = sources.filter(
      (path) => /^src\/(?!client\/)/.test(path) && /\bget #\w+\(/.test(read(path)),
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

t.test('the architecture page names files that exist, and every area', (t) => {
  const page = read('docs/design/architecture.md');
  const gone = [
    ...page.matchAll(
      /`((?:src\/)?(?:cluster|frontends|gateway|observe|protocol|raft|replica|runtime|security|server|settings|sql|storage|vfs)\/[a-z/-]+)`/g,
    ),
  ]
    .map(([, path = '']) => `src/${path.replace(/^src\//, '')}`)
    .filter((path) => {
      const isThere = (end: string) =>
        statSync(join(root, path + end), { throwIfNoEntry: false }) !== undefined;
      return !isThere('') && !isThere('.ts');
    });
  t.strictSame(gone, []);
  t.strictSame(
    readdirSync(join(root, 'src'), { withFileTypes: true })
      .filter((entry) => entry.isDirectory() && !page.includes(`| \`src/${entry.name}`))
      .map(({ name }) => name),
    [],
  );
  t.end();
});

const markdownUnder = (directory: string) =>
  filesUnder(directory).filter((path) => path.endsWith('.md'));
const manual = ['README.md', 'CHANGELOG.md', 'CONTRIBUTING.md', ...markdownUnder('docs')];

t.test('links between the documents lead to a file, and to a heading in it', (t) => {
  const others = ['packages', 'examples', 'bench', 'test', 'native-aio'].flatMap(markdownUnder);
  const anchorsIn = perFile(anchorsOf);
  const broken = [...manual, 'SECURITY.md', ...others].flatMap((page) =>
    [...proseOf(page).matchAll(/\]\((?!https?:)([^)#]*)(?:#([^)]*))?\)/g)]
      .filter(([, target = '', anchor]) => {
        const path = target === '' ? page : join(dirname(page), target);
        if (statSync(join(root, path), { throwIfNoEntry: false }) === undefined) return true;
        return anchor !== undefined && !anchorsIn(path).includes(anchor);
      })
      .map(([link]) => `${page}: ${link}`),
  );
  t.strictSame(broken, []);
  t.end();
});

t.test('the table of contents lists every page of the manual', (t) => {
  const contents = read('docs/README.md');
  const missing = markdownUnder('docs')
    .map((path) => relative('docs', path))
    .filter((page) => page !== 'README.md' && !contents.includes(`](${page})`));
  t.strictSame(missing, []);
  t.end();
});

/** Returns a page without its code blocks. */
function proseOf(page: string): string {
  return read(page).replace(/^```.*?^```/gms, '');
}

/** Returns the anchors that GitHub generates for the headings of a page. */
function anchorsOf(page: string): string[] {
  return [...proseOf(page).matchAll(/^#+ (.*)$/gm)].map(([, heading = '']) =>
    heading
      .toLowerCase()
      .replace(/[^\w -]/g, '')
      .replaceAll(' ', '-'),
  );
}

t.test('constants are named in camelCase', (t) => {
  const wrong = code.flatMap((path) =>
    (read(path).match(/^(export )?const [A-Z][A-Z0-9_]*\b/gm) ?? []).map(
      (line) => `${path}: ${line}`,
    ),
  );
  t.strictSame(wrong, []);
  t.end();
});

t.test('every setting is explained in one sentence', (t) => {
  const wrong = settingNames.filter((name) => {
    const { doc } = settingOf(name);
    return !/^[A-Z]/.test(doc) || doc.endsWith('.');
  });
  t.strictSame(wrong, []);
  t.end();
});

t.test('every source file exports something and every test tests', (t) => {
  const entries = [
    'src/cluster/raft-thread/raft-worker.ts',
    'src/server/embedded-worker.ts',
    'src/archive/thread/archive-worker.ts',
    'src/cluster/scrub/scrub-worker.ts',
    'src/cli/demo/server-worker.ts',
    'src/sqlite-file/examination-worker.ts',
    'src/schema/requote-worker.ts',
    'packages/console/src/main.tsx',
  ];
  const silent = sources.filter((path) => !entries.includes(path) && !/^export /m.test(read(path)));
  t.strictSame(
    silent.filter((path) => !path.endsWith('.d.ts')),
    [],
  );
  t.end();
});

t.test('no test asserts that a literal phrase is absent from a log', (t) => {
  // Such an assertion cannot fail once the message is reworded. Use a metric, the status or an
  // exported constant.
  const assertion = /notMatch\(\s*[\w.]*\blog(?:s|\(\))?,\s*['/][^'/]*[a-z] [a-z].*/g;
  const found = code.flatMap((path) =>
    (read(path).match(assertion) ?? []).map((line) => `${path}: ${line}`),
  );
  t.strictSame(found, []);
  t.end();
});

t.test('another file uses each exported constant, function and class', (t) => {
  // Exports that may have no user in this repository. `postsTags` is used only by drizzle-kit, and
  // `Domain` only by tap.
  const exceptions = ['postsTags', 'Domain'];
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

t.test('a field that a test expects to be unset has another use in the same file', (t) => {
  // Tests are not type-checked, so such an assertion alone would still pass after a rename.
  const unset =
    /(?:equal|[sS]ame)\(.*\.(\w+), undefined(?:, [^)]*)?\);|notOk\([^,\n]*\.(\w+)(?:\);|, ['`])/g;
  const alone = code
    .filter((path) => path.endsWith('.test.ts'))
    .flatMap((path) => {
      const text = read(path);
      const rest = text.replace(unset, '');
      return [...text.matchAll(unset)]
        .map((match) => match[1] ?? match[2])
        .filter(
          (name) => !new RegExp(`\\.${name}\\b|\\b${name}(:|' in )|[{,] ${name}(,| })`).test(rest),
        )
        .map((name) => `${path}: ${name}`);
    });
  t.strictSame(alone, [], 'compare with false, or also check a case in which the field is set');
  t.end();
});

function withoutComments(text: string): string {
  return text.replace(/\/\*[\s\S]*?\*\/|^\s*\/\/.*$/gm, '');
}
