import { loadYaml } from './load-yaml.cjs';

/** A parsed YAML file written by an operator. */
export interface YamlFile {
  /** The root node, or null if the file contains only comments. */
  readonly contents: unknown;
  /**
   * The first error in the file, if any. Its description (`what`) never quotes the file, because
   * the file may contain passwords.
   */
  readonly mistake: { readonly line: number; readonly what: string } | undefined;
  /** Returns the line on which a node starts. */
  lineOf(node: unknown): number;
}

/**
 * Parses YAML, tolerating the whitespace that editors and web pages introduce: leading tabs and
 * no-break spaces.
 */
export function parseYaml(written: string): YamlFile {
  const spaced = written
    .replace(/^[ \u00a0]+/gm, (blanks) => ' '.repeat(blanks.length))
    .replace(/([:,{[])\u00a0/g, '$1 ');
  // Replace each leading tab with two spaces, unless the file also has lines indented with spaces.
  // In that case the intended width of a tab is unknown, so the tabs are left alone.
  const text = /^ +[^\s#]/m.test(spaced)
    ? spaced
    : spaced.replace(/^\t+/gm, (tabs) => '  '.repeat(tabs.length));
  const { isNode, LineCounter, parseDocument, visit } = loadYaml();
  const lines = new LineCounter();
  const document = parseDocument(text, { prettyErrors: false, lineCounter: lines });
  const lineAt = (offset = 0): number => Math.max(1, lines.linePos(offset).line);
  const lineOf = (node: unknown): number => lineAt(isNode(node) ? node.range?.[0] : 0);
  let mistake: YamlFile['mistake'];
  const [error] = document.errors;
  if (error !== undefined) {
    const reason = error.message.replace(/(: |\s\\).*/s, '');
    mistake = { line: lineAt(error.pos[0]), what: `this is not YAML: ${reason}` };
  } else {
    visit(document, {
      Scalar(_, node) {
        const what = mistakeIn(scalarText(node) ?? '');
        if (what !== undefined) mistake ??= { line: lineOf(node), what };
      },
    });
  }
  return { contents: document.contents, mistake, lineOf };
}

/** Returns a scalar's text exactly as written, since converting it to a number could round it. */
export function scalarText(node: unknown): string | undefined {
  if (!loadYaml().isScalar(node) || node.value === null) return undefined;
  return typeof node.value === 'string' ? node.value : (node.source ?? String(node.value));
}

/** Detects stray characters that YAML would silently accept as part of a name or path. */
function mistakeIn(text: string): string | undefined {
  if (text.includes('\ufffd')) return 'this is not valid UTF-8: save the file as UTF-8';
  if (/^[“”„‘’]/.test(text)) return 'an editor has inserted typographic quotes: write " instead';
  return undefined;
}
