import { type Comment, piecesOf } from './migration-comments.ts';
import type { TextChunks } from './migration-text.ts';

/** Rejects a file because of one of its lines. */
export type Refuse = (line: number, problem: string) => never;

/** The tools that keep both directions in one file. Each pattern captures a marker's directive. */
const markers = {
  dbmate: /^--\s*migrate:(up|down)(?:\s|$)/,
  goose: /^--\s*\+goose\s+(.*\S)/,
  'sql-migrate': /^-- \+migrate\s+(\w+)/,
} as const;

export type MarkerTool = keyof typeof markers;
const tools = Object.keys(markers) as MarkerTool[];

/** Each tool's up and down markers, as its manual spells them. */
const spellings: Record<MarkerTool, string> = {
  dbmate: '"-- migrate:up" and "-- migrate:down"',
  goose: '"-- +goose Up" and "-- +goose Down"',
  'sql-migrate': '"-- +migrate Up" and "-- +migrate Down"',
};

/** The directives that change nothing when a file runs as one transaction. */
const neutralDirectives = ['statementbegin', 'no transaction', 'envsub off'];
const drizzleBreakpoint = '--> statement-breakpoint';

/** The comments with which tools begin a down section, as lowercase words without punctuation. */
const downWords =
  /^((migrate|migration|goose) )?downs?( migration| script| section| notransaction| transaction \w+)?$|^undo$|^create above drop below$/;
/** The same for any tool's name, as in `-- +tool Down` and `-- tool:down`. */
const downDirective = /^--\s*([+@]\w+\s+|\w+:)(down|undo|rollback)\s*$/i;
/** These may also be the heading of a note on how to go back. */
const rollbackWords =
  /^((migrate|migration) )?(rollback|revert|reverse|downgrade)( migration| script| section)?$/;
/** What may precede a heading's word on its line: decoration, numbers and filler, or a title. */
const headingStart = String.raw`(^[^a-z\n]*((migrat\w+|begin|start|step|section|to)[^a-z\n]+)*|[:([] *| - )`;
/** Matches `-- Up`, `-- Up: add notes` and `-- 002 notes (up)`, but not `-- up to ten`. */
const upHeading = new RegExp(
  String.raw`${headingStart}(ups?|upgrade|forwards?|apply)\b(?![ -](?!migration|script|section|sql)[a-z])`,
  'im',
);
/** After an up heading, any words may follow these. */
const reverseHeading = new RegExp(
  String.raw`${headingStart}(downs?|downgrade|undo|roll ?back|revert|revers(e|al)|backwards?|teardown)\b`,
  'im',
);
/** The directives of Atlas and Liquibase that decide whether, when or how often SQL runs. */
const unsupportedDirective =
  /^--\s*(atlas:(txtar|checkpoint|delimiter|import|assert)\b|precondition-\w|ignoreLines:|property\s+name[:=]|changeset\s.*\s((runAlways|runOnChange|ignore):true|failOnError:false|(context|contextFilter|labels|dbms):))/i;

/** Every marker has one of these words. */
export const markerWords = ['migrate', 'goose'] as const;

/** This much of a line shows what it is. The rest is passed on as it arrives. */
const lineStartLength = 4096;

const downSection =
  'begins a down section: move that to a *.down.sql file, or reword the comment to run it';

/** Returns the tool whose up marker a file has. */
export async function markerToolOf(file: TextChunks): Promise<MarkerTool | undefined> {
  const found = new Set<MarkerTool>();
  for await (const { comments } of piecesOf(file)) {
    for (const { beginsLine, text } of comments) {
      for (const tool of tools) if (beginsLine && directiveOf(tool, text) === 'up') found.add(tool);
    }
  }
  return tools.find((tool) => found.has(tool));
}

/**
 * Acts on the comments that mean something to other tools, and yields the SQL to run, in which
 * every line keeps its number.
 * @param runsWhole whether the folder's tool is known to run a file's sections one after the other
 */
export async function* forwardSql(
  file: TextChunks,
  tool: MarkerTool | undefined,
  refuse: Refuse,
  runsWhole = false,
): AsyncGenerator<Buffer> {
  const refuseComment = ({ line, text }: Comment, problem: string): never =>
    refuse(line, `"${text}" ${problem}`);
  /** A comment that begins a down section if SQL follows it. */
  let heading: Comment | undefined;
  let hasUpHeading = false;
  for await (const piece of piecesOf(tool === undefined ? file : upSections(file, tool, refuse))) {
    const bytes = Buffer.from(piece.text, 'latin1');
    for (const comment of piece.comments) {
      if (heading !== undefined && comment.isAfterSql) refuseComment(heading, downSection);
      // At the top of a file, only the last comment before the SQL is its heading.
      if (!comment.followsSql && !hasUpHeading) heading = undefined;
      // A breakpoint ends a statement even without a semicolon.
      if (comment.text === drizzleBreakpoint) bytes.write(';--', comment.start);
      if (!comment.standsAlone) continue;
      const problem = problemOf(comment.text);
      if (problem !== undefined) refuseComment(comment, problem);
      if (rollbackWords.test(wordsOf(comment.text))) heading ??= comment;
      if (tool !== undefined || runsWhole || comment.isWithinStatement) continue;
      const start = comment.text.slice(0, lineStartLength);
      if (hasUpHeading && reverseHeading.test(start)) heading ??= comment;
      hasUpHeading ||= upHeading.test(start) || /^\W*UP\b/.test(start);
    }
    if (heading !== undefined && piece.endsWithSql) refuseComment(heading, downSection);
    yield bytes;
  }
}

function directiveOf(tool: MarkerTool, line: string): string | undefined {
  return markers[tool].exec(line)?.[1]?.toLowerCase();
}

/** Empties the lines outside the up sections. The tools too go by lines, whatever the SQL says. */
async function* upSections(
  file: TextChunks,
  tool: MarkerTool,
  refuse: Refuse,
): AsyncGenerator<string> {
  let section: 'up' | 'down' | undefined;
  let number = 1;
  /** Returns what replaces a line, or undefined to keep it. */
  const replacementOf = (line: string): string | undefined => {
    const directive = directiveOf(tool, line);
    if (directive === 'up' || directive === 'down') {
      section = directive;
      return ';';
    }
    if (section === 'down') return '';
    if (directive === 'statementend') return ';';
    if (directive !== undefined && !neutralDirectives.includes(directive))
      refuse(number, `"${line}" is not supported: remove it, and write out the SQL that is meant`);
    if (section === undefined && !/^\s*(--|$)/.test(line))
      refuse(number, `${tool} would not run this: move it below the up marker, or remove it`);
    return undefined;
  };
  let start = '';
  /** Whether the current line is kept. Undefined until its start has been read. */
  let isKept: boolean | undefined;
  const take = (part: string, endsLine: boolean): string => {
    if (isKept !== undefined) return isKept ? part : '';
    start += part;
    if (!endsLine && start.length < lineStartLength) return '';
    const replacement = replacementOf(start);
    isKept = replacement === undefined;
    return replacement ?? start;
  };
  for await (const chunk of file) {
    const parts = chunk.split('\n');
    const open = parts.pop() ?? '';
    const lines = parts.map((part) => {
      const text = take(part, true);
      [start, isKept] = ['', undefined];
      number++;
      return text;
    });
    yield [...lines, take(open, false)].join('\n');
  }
  yield take('', true);
}

function problemOf(comment: string): string | undefined {
  if (unsupportedDirective.test(comment))
    return 'is not supported: keep only the SQL that is to run once, or move the file out of the folder';
  const tool = tools.find((one) => directiveOf(one, comment.toLowerCase()) === 'down');
  if (tool !== undefined)
    return `begins a down section that ${tool} would not recognize: begin the sections with exactly ${spellings[tool]}, in that letter case and unindented`;
  return downWords.test(wordsOf(comment)) || downDirective.test(comment) ? downSection : undefined;
}

function wordsOf(comment: string): string {
  return (comment.toLowerCase().match(/[a-z]+/g) ?? []).join(' ');
}
