const collator = new Intl.Collator('en', { numeric: true });

/** The extensions of migrations that are programs, as goose, yoyo, Flyway and others allow. */
const codeExtension = /\.(go|py|rb|php|java|kt|[cm]?[jt]s|fizz)$/;
const reverseWords = ['down', 'undo', 'rollback', 'revert', 'reverse', 'downgrade'];
const forwardWords = ['up', 'do', 'apply', 'deploy', 'forward', 'migrate', 'upgrade'];
/** Names that say by themselves that the file is a reverse: `1.undo.a.sql`, and Flyway's `U1__a.sql`. */
const reverseName = new RegExp(`(^|\\.)(${reverseWords.join('|')})\\.|^U\\d[\\d._]*__`, 'i');
const date = /^20\d\d[._-]?[01]\d[._-]?[0-3]\d$/;

/** The name of a migration of Flyway, which also looks in subfolders. */
export const flywayName = /(^|\/)V\d[\d._]*__[^/]*$/;

/** The ways to name migrations, the surest first. The first that any file follows is the folder's. */
const numberings = [
  new RegExp(`^\\d|${flywayName.source}`),
  // As in `m1_a.sql` and `patch-1.sql`.
  /^[a-z]*\d|[-_. ]v?\d/i,
  /[./]up\.sql$|\/migration\.sql$/i,
];

const keepOrMove = 'rename it to run it once as a migration, or move it out of the folder';

/** The names that tell other tools to do something else than to run the file once. */
const specialNames: readonly (readonly [pattern: RegExp, problem: string])[] = [
  [/^R__/i, `is a repeatable migration, which would not be repeated: ${keepOrMove}`],
  [/^B\d[\d._]*__/i, `is a baseline, which replaces the migrations before it: ${keepOrMove}`],
  [
    /^((before|after)(Each)?(Migrate|Undo|Clean|Info|Validate|Baseline|Repair|Connect|Repeatables|Versioned)|post-apply)/,
    `is a callback, which would run only once: ${keepOrMove}`,
  ],
  [
    /\.(postgres|postgresql|mysql|mariadb|cockroach)\.(up\.)?sql$/i,
    `is meant for another database system: ${keepOrMove}`,
  ],
  [
    codeExtension,
    'is a migration in code, which cannot be run: rewrite it in SQL, or move it out of the folder',
  ],
  [
    /\/V\d[^/]*$/,
    'is a migration in a subfolder: move it up to run it, or move it out of the folder',
  ],
];

/** Compares names in natural order, in which `2_b.sql` precedes `10_a.sql`. */
export function compareNames(a: string, b: string): number {
  return collator.compare(stemOf(a), stemOf(b)) || compareText(a, b);
}

/** Compares names character by character, so `10_a.sql` precedes `2_b.sql`. */
export function compareText(a: string, b: string): number {
  return Number(a > b) - Number(a < b);
}

/** Whether a file's name excludes it as the reverse of a migration. */
export function isDown(name: string): boolean {
  return /[./]down\.sql$/i.test(name);
}

/** Whether a file is named like a migration that is a program. */
export function isCode(name: string): boolean {
  return /^V?\d[^/]*$/.test(name) && codeExtension.test(name);
}

/** Whether a file tests a migration beside it, as `1_a.test.ts` does. Go takes any `_test.go` for a test. */
export function isTest(name: string, names: readonly string[]): boolean {
  const [, stem] = /^(.+)[._-](test|spec)\.\w+$/.exec(name) ?? [];
  if (stem === undefined) return false;
  const isTested = (other: string): boolean =>
    other !== name && (other.startsWith(`${stem}.`) || other.startsWith(`${stem}/`));
  return name.endsWith('_test.go') || names.some(isTested);
}

/** Returns the name that excludes a file which reverses another. */
export function downNameOf(name: string): string {
  return `${stemOf(name)}.down.sql`;
}

/** Returns the refusals of the files that must not run, to judge by their names. */
export function refusalsByName(names: readonly string[]): Map<string, string> {
  const byWords = new Map(names.map((name) => [wordsOf(name).join(), name]));

  const forwardOf = (name: string): string | undefined => {
    const words = wordsOf(name);
    const counterparts = words.flatMap((word, at) =>
      reverseWords.includes(word)
        ? [words.toSpliced(at, 1), ...forwardWords.map((one) => words.with(at, one))]
        : [],
    );
    const paired = counterparts.map((one) => byWords.get(one.join())).find(Boolean);
    const version = versionOf(name);
    if (paired !== undefined || version === undefined || !hasOuterReverseWord(name)) return paired;
    // Unrelated migrations share a date, so it pairs only a name that says nothing else.
    if (date.test(version) && words.filter((word) => !/^\d/.test(word)).length > 1)
      return undefined;
    return names.find((other) => versionOf(other) === version && !hasOuterReverseWord(other));
  };

  const problemOf = (name: string): string | undefined => {
    const special = specialNames.find(([pattern]) => pattern.test(name));
    if (special !== undefined) return special[1];
    const forward = forwardOf(name) ?? (reverseName.test(name) ? 'a migration' : undefined);
    if (forward !== undefined)
      return `seems to reverse ${forward}: name it ${downNameOf(name)} to exclude it, or give it a number and a name of its own to run it`;
    if (name.endsWith('/up.sql') && names.includes(name.replace(/up\.sql$/, 'migration.sql')))
      return 'has a migration.sql beside it: merge the two, or move one out of the folder';
    return undefined;
  };

  return new Map(
    names.flatMap((name) => {
      const problem = problemOf(name);
      return problem === undefined ? [] : [[name, `${name} ${problem}`]];
    }),
  );
}

/** Returns the refusals of the files that are not numbered like the others, such as a `reset.sql`. */
export function refusalsByNumbering(names: readonly string[]): Map<string, string> {
  const numbering = numberings.find((one) => names.some((name) => one.test(name))) ?? /^/;
  const model = names.find((name) => numbering.test(name));
  const others = names.filter((name) => !numbering.test(name));
  return refusalsOf(others, `is not named like ${model}, so it may be no migration: ${keepOrMove}`);
}

/** Refuses several files for the same reason. */
export function refusalsOf(names: readonly string[], problem: string): Map<string, string> {
  return new Map(names.map((name) => [name, `${name} ${problem}`]));
}

function stemOf(name: string): string {
  return name.replace(/\.sql$/i, '');
}

/** Splits a name at punctuation, around numbers and between the words of camel case. */
function wordsOf(name: string): string[] {
  const spaced = stemOf(name).replace(/(?<=[a-z])(?=[A-Z])/g, ' ');
  return spaced.toLowerCase().match(/\p{L}+|\d+/gu) ?? [];
}

function versionOf(name: string): string | undefined {
  return /\d+([._-]\d+)*/.exec(name)?.[0];
}

/** Is true for `1_a_down.sql` and `undo_1.sql`, but not for `1_down_payments.sql`. */
function hasOuterReverseWord(name: string): boolean {
  const words = wordsOf(name);
  return reverseWords.some((word) => word === words[0] || word === words.at(-1));
}
