import { isNode, isScalar, LineCounter, parseDocument, visit } from 'yaml';

/** A file of YAML that an operator has written. */
export interface YamlFile {
  /** The top node. Null: the file has only comments. */
  readonly contents: unknown;
  /** Why the file cannot be used. `what` has no text of the file, which may hold a password. */
  readonly mistake: { readonly line: number; readonly what: string } | undefined;
  /** The line on which a node begins. */
  lineOf(node: unknown): number;
}

/** Parses YAML, also with the blanks that editors and web pages put in: tabs before a line, and no-break spaces. */
export function parseYaml(written: string): YamlFile {
  const spaced = written
    .replace(/^[ \u00a0]+/gm, (blanks) => ' '.repeat(blanks.length))
    .replace(/([:,{[])\u00a0/g, '$1 ');
  // Beside lines that begin with spaces, the depth of a tab is unknown.
  const text = /^ +[^\s#]/m.test(spaced)
    ? spaced
    : spaced.replace(/^\t+/gm, (tabs) => '  '.repeat(tabs.length));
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

/** The text of a scalar, exactly as it stands in the file. A conversion to a number could round it. */
export function scalarText(node: unknown): string | undefined {
  if (!isScalar(node) || node.value === null) return undefined;
  return typeof node.value === 'string' ? node.value : (node.source ?? String(node.value));
}

/** YAML would take these characters for a part of a name or a path. */
function mistakeIn(text: string): string | undefined {
  if (text.includes('\ufffd')) return 'this is no UTF-8: save the file as UTF-8';
  if (/^[“”„‘’]/.test(text)) return 'an editor has put in typographic quotes: write " instead';
  return undefined;
}
