/*
 * Even a short pattern can take seconds and hundreds of megabytes to compile: nested repetitions
 * multiply, `\pL` expands to hundreds of ranges, `(?i)` visits every character in a range, and
 * parts of the parser take quadratic time. Compilation in re2js cannot be interrupted, so we
 * compute an upper bound for each of these costs from the pattern text first. The bound need not
 * hold past a syntax error, because re2js stops there.
 */

/** The cost of compiling a pattern. */
export interface PatternCost {
  /** An upper bound on the number of instructions in the program. */
  readonly instructions: number;
  /** The compilation work, in the units of `workLimits` (roughly nanoseconds). */
  readonly work: number;
  /** The size of the compiled program. */
  readonly bytes: number;
}

/** The work per character of a pattern, including the cost of `costOfPattern` itself. */
export const workPerCharacter = 1000;
const workPer = {
  instruction: 1000,
  optionalCopy: 2000,
  range: 30,
  parsedRange: 300,
  foldedCharacter: 100,
  /**
   * The work per character inside a parenthesized group, because re2js's parser copies a group's
   * contents into the enclosing group.
   */
  characterInGroup: 60,
  /**
   * The work per pair of tokens, one from each of two adjacent `|` alternatives. The cost is
   * quadratic because re2js's parser factors out their common prefix one token at a time, copying
   * the rest each time.
   */
  pairOfPieces: 80,
  /**
   * At each `[:` in a character class, re2js's parser searches the rest of the pattern for `:]`.
   * This is the work per character searched.
   */
  searchedCharacter: 5,
} as const;
const bytesPer = { instruction: 300, optionalCopy: 900, parsedRange: 32 } as const;

/**
 * The maximum number of ranges in a Unicode class such as `\pL`, and in any other named class such
 * as `\w`.
 */
const rangesIn = { unicodeClass: 1000, namedClass: 8 } as const;
/**
 * Making a character class case-insensitive adds about one range to it for every this many
 * characters in the class. It adds so few because the other-case forms of adjacent characters are
 * usually adjacent too.
 */
const charactersPerFoldedRange = 8;
const maxFoldedRanges = 1500;
/** The highest code point that case folding affects. */
const lastFolded = 0x1_e943;
/** The highest repetition count that re2js accepts. */
const maxCount = 1000;

const character = String.raw`\\x\{[\da-fA-F]*\}?|\\x[\da-fA-F]{2}|\\[0-7]{1,3}|\\?.`;
const unicodeClass = String.raw`(?<unicode>\\[pP](?:\{[^}]*\}?|.))`;
const perlClass = String.raw`\\[dDsSwW]`;

const tokenSyntax = new RegExp(
  [
    String.raw`\\Q(?<quoted>.*?)(?:\\E|$)`,
    String.raw`\(\?(?<flags>[a-zA-Z-]*)(?<flagsEnd>[:)])`,
    String.raw`\{(?<min>0|[1-9]\d*)(?:,(?<max>0|[1-9]\d*)?)?\}`,
    String.raw`(?<bracket>\[\^?)`,
    unicodeClass,
    `(?<named>${perlClass})`,
    character,
  ].join('|'),
  'suy',
);

const classItemSyntax = new RegExp(
  [
    unicodeClass,
    String.raw`(?<named>\[:\^?[a-z]+:\]|${perlClass})`,
    String.raw`(?:${character})(?:-(?!\])(?<high>${character}))?`,
  ].join('|'),
  'suy',
);

/**
 * The number of instructions in part of a pattern, and the total number of character ranges in
 * them.
 */
interface Size {
  instructions: number;
  ranges: number;
}

/** A parenthesized group that has not been closed yet, or the whole pattern. */
interface Scope {
  readonly at: number;
  readonly totalBefore: Size;
  /** The number of tokens in the current alternative, not counting literal characters. */
  pieces: number;
  /** The value of `pieces` for the previous alternative, if there is one. */
  piecesBefore?: number;
}

type Groups = Partial<Record<string, string>>;

/** Estimates the cost of compiling a pattern, in time linear in its length. */
export function costOfPattern(pattern: string): PatternCost {
  return new Estimate(pattern).cost();
}

class Estimate {
  readonly #pattern: string;
  #at = 0;
  /**
   * Start at three instructions, because every compiled pattern has a fail and a match instruction,
   * and may also have an empty one.
   */
  readonly #total: Size = { instructions: 3, ranges: 0 };
  #scope: Scope = { at: 0, totalBefore: { ...this.#total }, pieces: 0 };
  readonly #outerScopes: Scope[] = [];
  /**
   * The value of `#total` just before the most recent character, class or group. If a repetition
   * operator follows, the difference is the size of what it repeats.
   */
  #operandStart: Size = { ...this.#total };
  /** Set by the first `(?i` and never cleared, even after the flag's scope ends. */
  #ignoresCase = false;
  #parsedRanges = 0;
  #optionalCopies = 0;
  #parserWork = 0;

  constructor(pattern: string) {
    this.#pattern = pattern;
  }

  cost(): PatternCost {
    while (this.#at < this.#pattern.length) this.#readToken();
    this.#endAlternative();
    const { instructions, ranges } = this.#total;
    return {
      instructions,
      work:
        this.#pattern.length * workPerCharacter +
        instructions * workPer.instruction +
        ranges * workPer.range +
        this.#parsedRanges * workPer.parsedRange +
        this.#optionalCopies * workPer.optionalCopy +
        this.#parserWork,
      bytes:
        instructions * bytesPer.instruction +
        this.#optionalCopies * bytesPer.optionalCopy +
        this.#parsedRanges * bytesPer.parsedRange,
    };
  }

  #readToken(): void {
    const [text, groups] = this.#read(tokenSyntax);
    const { bracket, flags, flagsEnd, max, min, quoted } = groups;
    if (/^[\\[(.^$*+?{]/.test(text)) this.#scope.pieces++;
    if (quoted !== undefined) for (const _ of quoted) this.#addOperand(this.#rangesOf({}));
    else if (flags !== undefined) {
      this.#ignoresCase ||= flags.includes('i');
      if (flagsEnd === ':') this.#openGroup();
    } else if (min !== undefined) this.#repeat(Number(min), Number(max ?? min));
    else if (bracket !== undefined) this.#addOperand(this.#readClass());
    else if (text === '(') this.#openGroup();
    else if (text === ')') this.#closeGroup();
    else if (text === '|') this.#endAlternative();
    else if ('*+?'.includes(text)) this.#total.instructions += 2;
    else this.#addOperand(this.#rangesOf(groups));
  }

  /** Consumes a character class up to its closing bracket, and returns the number of ranges. */
  #readClass(): number {
    let ranges = 1;
    // A closing bracket in the first position is a literal member of the class.
    do {
      if (this.#pattern.startsWith('[:', this.#at)) this.#searchRest();
      ranges += this.#rangesOf(this.#read(classItemSyntax)[1]);
    } while (this.#at < this.#pattern.length && this.#pattern[this.#at] !== ']');
    this.#at++;
    return ranges;
  }

  #searchRest(): void {
    const isNamedClass = /^\[:\^?[a-z]+:\]/.test(this.#pattern.slice(this.#at, this.#at + 12));
    if (!isNamedClass) this.#parserWork += this.#pattern.length * workPer.searchedCharacter;
  }

  #rangesOf({ high, named, unicode }: Groups): number {
    let ranges = 1;
    if (unicode !== undefined) ranges = rangesIn.unicodeClass;
    else if (named !== undefined) ranges = rangesIn.namedClass;
    else if (this.#ignoresCase) {
      const span = high === undefined ? 1 : Math.min(highestValueOf(high), lastFolded);
      this.#parserWork += span * workPer.foldedCharacter;
      ranges += Math.min(Math.ceil(span / charactersPerFoldedRange) + 2, maxFoldedRanges);
    }
    if (ranges > 1) this.#parsedRanges += ranges;
    return ranges;
  }

  #addOperand(ranges: number): void {
    this.#operandStart = { ...this.#total };
    this.#total.instructions++;
    this.#total.ranges += ranges;
  }

  #openGroup(): void {
    this.#outerScopes.push(this.#scope);
    this.#scope = { at: this.#at, totalBefore: { ...this.#total }, pieces: 0 };
    this.#total.instructions += 3;
  }

  #closeGroup(): void {
    const [inner, outer] = [this.#scope, this.#outerScopes.pop()];
    if (outer === undefined) return;
    if (inner.piecesBefore === undefined) outer.pieces += inner.pieces;
    else this.#endAlternative();
    this.#parserWork += (this.#at - inner.at) * workPer.characterInGroup;
    this.#operandStart = inner.totalBefore;
    this.#scope = outer;
  }

  #endAlternative(): void {
    const scope = this.#scope;
    this.#parserWork += scope.pieces * (scope.piecesBefore ?? 0) * workPer.pairOfPieces;
    scope.piecesBefore = scope.pieces;
    scope.pieces = 0;
    this.#total.instructions += 2;
  }

  #repeat(min: number, max: number): void {
    const copies = Math.min(Math.max(max, 1), maxCount);
    const [total, start] = [this.#total, this.#operandStart];
    // Each optional repetition needs one extra instruction, and a loop needs two.
    const choices = Math.max(0, copies - min) + 2;
    this.#optionalCopies += choices;
    total.instructions += (copies - 1) * (total.instructions - start.instructions) + choices;
    total.ranges += (copies - 1) * (total.ranges - start.ranges);
  }

  #read(syntax: RegExp): [text: string, groups: Groups] {
    syntax.lastIndex = this.#at;
    const match = syntax.exec(this.#pattern);
    const text = match?.[0] ?? '';
    this.#at += text.length;
    return [text, match?.groups ?? {}];
  }
}

/** Returns an upper bound on the code point of a class member, which may be an escape sequence. */
function highestValueOf(text: string): number {
  if (text.startsWith('\\x{')) return Number.parseInt(text.slice(3), 16) || 0;
  return text.startsWith('\\') ? 0o777 : (text.codePointAt(0) ?? 0);
}
