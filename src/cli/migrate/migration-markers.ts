import { SqlLexer } from '../../base/sql-lexer.ts';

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
/** The directives of Atlas and Liquibase that decide whether, when or how often SQL runs. */
const unsupportedDirective =
  /^--\s*(atlas:(txtar|checkpoint|delimiter|import|assert)\b|precondition-\w|ignoreLines:|property\s+name[:=]|changeset\s.*\s((runAlways|runOnChange|ignore):true|failOnError:false|(context|contextFilter|labels|dbms):))/i;

interface Comment {
  readonly text: string;
  readonly start: number;
  /** Whether it stands on a line of its own, or after a complete statement. */
  readonly standsAlone: boolean;
  readonly followsSql: boolean;
  /** The number of comments between this one and the next SQL, or undefined if none follows. */
  distanceToSql?: number;
}

/** Returns the tool whose up marker a file has. */
export function markerToolOf(text: string): MarkerTool | undefined {
  const comments = commentsOf(text).filter(({ start }) => start === 0 || text[start - 1] === '\n');
  return tools.find((tool) => comments.some((comment) => directiveOf(tool, comment.text) === 'up'));
}

/**
 * Acts on the comments that mean something to other tools, and returns the SQL to run, in which
 * every line keeps its number.
 * @param file the file's UTF-8, decoded as Latin-1
 */
export function forwardSql(file: string, tool: MarkerTool | undefined, refuse: Refuse): Buffer {
  const text = tool === undefined ? file : upSections(file, tool, refuse);
  const bytes = Buffer.from(text, 'latin1');
  for (const comment of commentsOf(text)) {
    // A breakpoint ends a statement even without a semicolon.
    if (comment.text === drizzleBreakpoint) bytes.write(';--', comment.start);
    const problem = problemOf(comment);
    if (problem !== undefined)
      refuse(text.slice(0, comment.start).split('\n').length, `"${comment.text}" ${problem}`);
  }
  return bytes;
}

function directiveOf(tool: MarkerTool, line: string): string | undefined {
  return markers[tool].exec(line)?.[1]?.toLowerCase();
}

/** Empties the lines outside the up sections. The tools too go by lines, whatever the SQL says. */
function upSections(text: string, tool: MarkerTool, refuse: Refuse): string {
  let section: 'up' | 'down' | undefined;
  const lines = text.split('\n').map((line, at) => {
    const directive = directiveOf(tool, line);
    if (directive === 'up' || directive === 'down') {
      section = directive;
      return ';';
    }
    if (section === 'down') return '';
    if (directive === 'statementend') return ';';
    if (directive !== undefined && !neutralDirectives.includes(directive))
      refuse(at + 1, `"${line}" is not supported: remove it, and write out the SQL that is meant`);
    if (section === undefined && !/^\s*(--|$)/.test(line))
      refuse(at + 1, `${tool} would not run this: move it below the up marker, or remove it`);
    return line;
  });
  return lines.join('\n');
}

function problemOf({ distanceToSql, followsSql, standsAlone, text }: Comment): string | undefined {
  if (!standsAlone) return undefined;
  if (unsupportedDirective.test(text))
    return 'is not supported: keep only the SQL that is to run once, or move the file out of the folder';
  const tool = tools.find((one) => directiveOf(one, text.toLowerCase()) === 'down');
  if (tool !== undefined)
    return `begins a down section that ${tool} would not recognize: begin the sections with exactly ${spellings[tool]}, in that letter case and unindented`;
  const words = (text.toLowerCase().match(/[a-z]+/g) ?? []).join(' ');
  const headsSql = followsSql ? distanceToSql !== undefined : distanceToSql === 0;
  if (downWords.test(words) || downDirective.test(text) || (headsSql && rollbackWords.test(words)))
    return 'begins a down section: move that to a *.down.sql file, or reword the comment to run it';
  return undefined;
}

/** Finds the comments, including the lines that begin with `#`, which a script may have too. */
function commentsOf(text: string): Comment[] {
  const comments: Comment[] = [];
  /** The comments since the last token of SQL. */
  let recent: Comment[] = [];
  let last: 'nothing' | 'statement' | 'part' = 'nothing';
  let isLineStart = true;
  for (let lexer = new SqlLexer(text); lexer.nextOfAnyKind(); ) {
    const { kind, start } = lexer;
    let { end } = lexer;
    const isHashLine = isLineStart && text[start] === '#';
    if (isHashLine) {
      end = text.indexOf('\n', start) + 1 || text.length;
      lexer = new SqlLexer(text, end);
    }
    if (isHashLine || kind === 'comment') {
      const comment = {
        text: text.slice(start, end).trim(),
        start,
        standsAlone: isLineStart || last !== 'part',
        followsSql: last !== 'nothing',
      };
      comments.push(comment);
      recent.push(comment);
    } else if (kind === 'semicolon') {
      if (last === 'part') last = 'statement';
    } else if (kind !== 'blank') {
      for (const [at, comment] of recent.entries()) comment.distanceToSql = recent.length - 1 - at;
      recent = [];
      last = 'part';
    }
    if (kind === 'blank') isLineStart ||= text.slice(start, end).includes('\n');
    else isLineStart = text[end - 1] === '\n';
  }
  return comments;
}
