// `curl -d @FILE` joins the lines of a file, so the lines after a `--` comment become part of it.
// A comment in prose uses words such as "from", "and" and "delete", too. So a keyword alone proves
// nothing: it must stand where a line has evidently begun, or be followed by the syntax of SQL.

const name = String.raw`[\w.$"'\[\]\x60]{1,200}`;
const operand = String.raw`(?:${name}\s?\([^()]{0,200}\)|${name})`;
const comparison = String.raw`${operand}\s*(?:[=<>]|!=|\s(?:not\s+)?(?:in\s*\(|(?:like|glob|regexp|match)\s*['?:@$]|between\s+[\d'?:@$-])|\sis\s+(?:not\s+)?(?:null|true|false|[\d'?:@$]))`;
const condition = String.raw`[\s(]{1,200}(?:not\s+)?(?:${comparison}|exists\s*\()`;

/** The keywords with which a line of SQL usually begins. */
const openers =
  'SELECT|INSERT|REPLACE|UPDATE|DELETE|CREATE|DROP|ALTER|BEGIN|COMMIT|ROLLBACK|PRAGMA|VACUUM|' +
  'FROM|JOIN|WHERE|AND|OR|ON|SET|VALUES|HAVING|GROUP BY|ORDER BY|LIMIT|UNION|EXCEPT|RETURNING';

/** Clauses and statements that are recognized by their syntax, in any case. */
const syntax = [
  String.raw`(?:where|and|having|set|\bor|\bon)${condition}`,
  String.raw`(?:insert|replace)\s+(?:or\s+\w+\s+)?into\s+${name}\s*(?:\(|values|select|default)`,
  String.raw`(?:create|drop|alter)\s+(?:\w+\s+)?(?:table|index|view|trigger)\s+(?:if\s|${name}\s*(?:[(;]|(?:as|on|add|rename|drop)\s))`,
  String.raw`delete\s+from\s+${name}\s*;`,
  String.raw`select\s+(?:[*\d']|\w{1,200}\s?[(,].{0,200}from\s)`,
  String.raw`limit\s+\d+\s*(?:;|$|offset\s)`,
  String.raw`on\s+conflict\s*(?:\(|do\s)`,
  String.raw`(?:commit|rollback)\s*;\s*$`,
  String.raw`and\s+(?:not\s+)?${name}\s*;\s*$`,
  // More rows of VALUES, and more assignments of SET.
  String.raw`,\s*\(\s*(?:[\d'?-]|null)[^()]{0,200}\)\s*(?:[,;]|$)`,
  String.raw`,\s*${name}\s*=\s*[^\s,]{1,200}\s*;`,
].map((pattern) => new RegExp(pattern, 'i'));

/** Signs of a line that has begun with a keyword. */
const lineStarts = [
  // Capitals that are glued to the last word of the comment, or follow its semicolon.
  new RegExp(String.raw`(?:[a-z\d.,:)!?]|;\s*)(?:${openers})(?:[\s(;]|$)`),
  // An indented line. Prose may have two spaces after a sentence.
  new RegExp(String.raw`(?:[^.!?\s-] {2}| {3}|\t)(?:${openers})[\s(]`, 'i'),
  // Keywords that no English word ends with, apart from "nowhere" and its like.
  /[^\s-](?<!\b(?:no|any|some|else|every|un|de|re|pre|sub))(?<![(/"'_])(?:where|select|insert into|delete from|order by|group by|returning)\s/,
  // Capitals in a comment that otherwise has none.
  /[a-z].{0,200}\s(?:WHERE|SELECT|DELETE FROM|ORDER BY|GROUP BY)\s/,
  // A line end that SQLite does not know.
  /\r\s*[^\s;-]/,
];

/** A keyword that opens the comment itself was commented out on purpose: `-- AND id > 5`. */
const commentedOut = new RegExp(`^-- (?:${openers})(?= )`, 'i');

/** Whether a comment, which begins with `--`, has evidently swallowed lines of SQL. */
export function hidesSql(comment: string): boolean {
  const rest = comment.replace(commentedOut, '--');
  return lineStarts.some((sign) => sign.test(comment)) || syntax.some((sign) => sign.test(rest));
}
