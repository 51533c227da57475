// Detects SQL that was commented out by accident. `curl -d @FILE` strips the newlines from a file,
// so the lines after a `--` comment become part of the comment. Ordinary comments also contain
// words such as "from", "and" and "delete", so a keyword alone proves nothing. It must either
// appear where a line evidently started or be followed by SQL syntax.

const name = String.raw`[\w.$"'\[\]\x60]{1,200}`;
const operand = String.raw`(?:${name}\s?\([^()]{0,200}\)|${name})`;
const comparison = String.raw`${operand}\s*(?:[=<>]|!=|\s(?:not\s+)?(?:in\s*\(|(?:like|glob|regexp|match)\s*['?:@$]|between\s+[\d'?:@$-])|\sis\s+(?:not\s+)?(?:null|true|false|[\d'?:@$]))`;
const condition = String.raw`[\s(]{1,200}(?:not\s+)?(?:${comparison}|exists\s*\()`;

/** The keywords with which a line of SQL usually starts. */
const openers =
  'SELECT|INSERT|REPLACE|UPDATE|DELETE|CREATE|DROP|ALTER|BEGIN|COMMIT|ROLLBACK|PRAGMA|VACUUM|' +
  'FROM|JOIN|WHERE|AND|OR|ON|SET|VALUES|HAVING|GROUP BY|ORDER BY|LIMIT|UNION|EXCEPT|RETURNING';

/** Case-insensitive patterns that recognize clauses and statements by their syntax. */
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
  // Additional rows of VALUES, and additional assignments of SET.
  String.raw`,\s*\(\s*(?:[\d'?-]|null)[^()]{0,200}\)\s*(?:[,;]|$)`,
  String.raw`,\s*${name}\s*=\s*[^\s,]{1,200}\s*;`,
].map((pattern) => new RegExp(pattern, 'i'));

/** Patterns which suggest that a keyword was at the start of a line. */
const lineStarts = [
  // An uppercase keyword that is joined to the last word of the comment, or follows a semicolon.
  new RegExp(String.raw`(?:[a-z\d.,:)!?]|;\s*)(?:${openers})(?:[\s(;]|$)`),
  // A keyword after indentation. Two spaces after the end of a sentence don't count.
  new RegExp(String.raw`(?:[^.!?\s-] {2}| {3}|\t)(?:${openers})[\s(]`, 'i'),
  // A keyword that is joined to the previous word, as in "usersWHERE". No English word ends in one
  // of these keywords, apart from a few such as "nowhere", which the pattern excludes.
  /[^\s-](?<!\b(?:no|any|some|else|every|un|de|re|pre|sub))(?<![(/"'_])(?:where|select|insert into|delete from|order by|group by|returning)\s/,
  // An uppercase keyword in an otherwise lowercase comment.
  /[a-z].{0,200}\s(?:WHERE|SELECT|DELETE FROM|ORDER BY|GROUP BY)\s/,
  // A bare carriage return, which SQLite doesn't treat as the end of a line.
  /\r\s*[^\s;-]/,
];

/**
 * A keyword at the very start of the comment was commented out on purpose, as in `-- AND id > 5`.
 */
const commentedOut = new RegExp(`^-- (?:${openers})(?= )`, 'i');

/** Returns true if a `--` comment appears to contain lines of SQL that were joined to it. */
export function hidesSql(comment: string): boolean {
  const rest = comment.replace(commentedOut, '--');
  return lineStarts.some((sign) => sign.test(comment)) || syntax.some((sign) => sign.test(rest));
}

/** Returns true if WHERE is joined to the word before it, which nobody types on purpose. */
export function hasJoinedWhere(comment: string): boolean {
  return /[a-z\d]WHERE\s/.test(comment);
}

/** SQL's punctuation, an uppercase keyword, and a keyword that is indented or joined to a word. */
const unlikeProse = [
  /[;=<>]|\)\s?,|,\s?\(/,
  /(SELECT|INSERT|UPDATE|DELETE|CREATE|DROP|ALTER|COMMIT|FROM|WHERE|AND|OR|JOIN|LIMIT|BY|ON)\b/,
  /(\S|\s\s|\t)(select|insert|update|delete|create|drop|alter|from|where|join|limit|(order|group) by)\s/,
  /\r\s*\S/,
];

/** Returns true for ordinary words, even if they also parse as SQL: "rows where name is null". */
export function isPlainProse(comment: string): boolean {
  return !unlikeProse.some((sign) => sign.test(comment));
}
