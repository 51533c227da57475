/**
 * Builds programs whose compiled code can be cached (see load-program.cjs). Node.js 20 cannot load
 * ES modules from a code cache, so each chunk that esbuild emits is converted to a function that
 * loads the chunk's imports and returns its exports.
 */
import { copyFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { build, transform } from 'esbuild';

/** `import.meta` is replaced by parameters of each chunk's wrapper function. */
const define = { 'import.meta.url': 'partUrl', 'import.meta.dirname': 'partFolder' };
/**
 * The prologue of each chunk. It copies `Buffer` and `performance` into constants, because Node.js
 * defines these globals as getters, which V8 would call on every use. The opening brace starts a
 * block that hides the constants from other scripts.
 */
const globals = '{ const { Buffer, performance } = globalThis; ';
const head =
  '(typeof module === "object" ? module : {}).exports = function (loadPart, require, partUrl, partFolder, keepCompiled) { "use strict"; ';

/** Commander needs `child_process` only for a feature that we do not use, and it is slow to load. */
const lazyChildProcess = {
  name: 'lazy-child-process',
  setup(build) {
    build.onResolve({ filter: /^node:child_process$/ }, ({ importer }) =>
      importer.includes('/commander/') ? { path: 'child_process', namespace: 'lazy' } : undefined,
    );
    build.onLoad({ filter: /^/, namespace: 'lazy' }, () => ({
      contents: `exports.spawn = (...args) => require('node:child_process').spawn(...args);`,
    }));
  },
};

/** The files that load the programs. */
const loaders = ['load-program.cjs', 'code-cache.cjs'];

/**
 * Builds the entry points of threads or processes, which share their chunks, and returns the paths
 * of their input files. `entries` maps names to source files. The program NAME is started through
 * NAME.cjs.
 */
export async function buildPrograms({ absWorkingDir: root, ...options }, entries) {
  const { metafile, outputFiles } = await build({
    ...options,
    absWorkingDir: root,
    entryPoints: entries,
    entryNames: '[name]-[hash]',
    format: 'esm',
    splitting: true,
    write: false,
    plugins: [lazyChildProcess],
    define: { ...options.define, ...define },
  });
  const described = new Map(
    Object.entries(metafile.outputs).map(([path, output]) => [basename(path), output]),
  );
  const sources = {};
  await Promise.all(
    outputFiles.map(async ({ path, text }) => {
      const file = join(options.outdir, partName(basename(path)));
      const isCode = path.endsWith('.js');
      const contents = isCode ? inAscii(await asPart(text, described.get(basename(path)))) : text;
      if (isCode) sources[basename(file)] = contents;
      writeFileSync(file, contents);
    }),
  );
  if (entries.main !== undefined) {
    const text = JSON.stringify(sources, Object.keys(sources).sort());
    writeFileSync(join(options.outdir, 'main.parts'), gzipSync(text, { level: 3 }));
  }
  for (const [name, source] of Object.entries(entries)) {
    const [entry] = [...described].find(([, { entryPoint }]) => entryPoint === source);
    writeFileSync(
      join(options.outdir, `${name}.cjs`),
      `module.exports = require("./load-program.cjs")("${partName(entry)}");\n`,
    );
  }
  for (const name of loaders) {
    copyFileSync(new URL(name, import.meta.url), join(options.outdir, name));
  }
  return Object.keys(metafile.inputs);
}

/**
 * V8 stores a source in one byte per character only if it is pure ASCII. esbuild escapes non-ASCII characters in strings, but not
 * in regular expressions.
 */
const inAscii = (code) =>
  code.replace(
    /[\u0080-\uffff]/g,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );

const partName = (name) => name.replace(/\.js(?=$|\.map$)/, '.cjs');

/** Converts an ES module emitted by esbuild to a function, preserving line numbers. */
async function asPart(code, { exports, imports }) {
  const found = { imports: 0, exports: [] };
  const before = [];
  const takeOut = (statement, replacement) => {
    before.push(replacement);
    return '\n'.repeat(statement.split('\n').length - 1);
  };
  const body = code
    .replace(/^import (?:([^"';]+?) from )?["']([^"']+)["'];/gm, (statement, names, path) => {
      found.imports++;
      return takeOut(statement, importOf(names, path));
    })
    .replace(/^export \{([^}]*)\};/gm, (statement, names) => {
      found.exports.push(...pairsOf(names));
      return '\n'.repeat(statement.split('\n').length - 1);
    })
    .replace(/^export default (.*);$/gm, (_, value) => {
      found.exports.push({ name: 'default', local: 'defaultExport' });
      return `const defaultExport = ${value};`;
    })
    .replace(
      /\bimport\("([^"]+)"\)/g,
      (_, path) => `Promise.resolve().then(() => ${loadExpression(path)})`,
    )
    .replace(/^(\/\/# sourceMappingURL=.*)\.js\.map$/m, '$1.cjs.map');
  const expected = imports.filter(({ kind }) => kind === 'import-statement').length;
  if (found.imports !== expected || found.exports.length !== exports.length) {
    throw new Error(
      'esbuild writes imports or exports in a way that scripts/build/programs.mjs does not know',
    );
  }
  await expectConstants(body, found.exports);
  const returned = found.exports.map(({ local, name }) => `${name}: ${local}`).join(', ');
  return `${globals}${head}${before.join(' ')} ${body}\nreturn { ${returned} };\n}; }\n`;
}

/** Parses an import or export list, such as `a, b as c`. */
function pairsOf(names) {
  return names
    .split(',')
    .map((one) => one.trim())
    .filter((one) => one !== '')
    .map((one) => {
      const [local, name = local] = one.split(' as ');
      return { local, name };
    });
}

function importOf(names, path) {
  if (names === undefined) return `${loadExpression(path)};`;
  const [, whole, , list] = /^([\w$]+|\* as [\w$]+)?(, )?(?:\{([^}]*)\})?$/.exec(names.trim());
  const parts = [];
  if (whole?.startsWith('* as ')) parts.push(`const ${whole.slice(5)} = ${loadExpression(path)};`);
  // The default export of a CommonJS module is the module itself.
  else if (whole !== undefined) {
    parts.push(`const ${whole} = ${loadExpression(path)}${isPart(path) ? '.default' : ''};`);
  }
  if (list !== undefined) {
    const taken = pairsOf(list).map(({ local, name }) => `${local}: ${name}`);
    parts.push(`const { ${taken.join(', ')} } = ${loadExpression(path)};`);
  }
  return parts.join(' ');
}

const isPart = (path) => path.startsWith('./');
const loadExpression = (path) =>
  isPart(path) ? `loadPart("${partName(basename(path))}")` : `require("${path}")`;

/**
 * Throws if an export can be reassigned later. Importers receive the value that an export has at
 * the end of its chunk, not a live binding.
 */
async function expectConstants(code, exports) {
  const locals = new Set(exports.map(({ local }) => local));
  const declaration = /^var ([\w$]+)(?= = )/;
  const lines = code.split('\n').map((line) => {
    const name = declaration.exec(line)?.[1];
    return name !== undefined && locals.has(name) ? line.replace('var', 'const') : line;
  });
  const undecided = [...locals].find((name) =>
    lines.some((line) =>
      new RegExp(`^(var|let) (.*, )?${name.replaceAll('$', '\\$')}\\b(?! = )`).test(line),
    ),
  );
  const { warnings } = await transform(lines.join('\n'), { logLevel: 'silent', logLimit: 0 });
  const changed = warnings
    // Ignore assignments that start in column 0. They are top-level statements, so they run before
    // the end of the chunk, when the exports are read.
    .filter(({ id, location }) => id === 'assign-to-constant' && location.column > 0)
    .map(({ text }) => /"([^"]+)"/.exec(text)?.[1])
    .find((name) => locals.has(name));
  const wrong = undecided ?? changed;
  if (wrong !== undefined)
    throw new Error(`a module exports ${wrong}, which changes: export a function instead`);
}
