import { isDeepStrictEqual } from 'node:util';
import { counted } from '../../base/trace.ts';
import { distinctNames } from '../../formats/distinct-names.ts';
import { InvalidJson, type JsonMember, type JsonRecord, JsonRowReader } from './json-members.ts';
import { makeRoomFor } from './long-rows.ts';
import type { SourceText } from './source-text.ts';
import { badLine, type Chunk, countOf, maxRowLength, shown } from './table.ts';

/**
 * The maximum nesting depth, which bounds the parser's recursion. SQLite's JSON functions have the
 * same limit.
 */
const maxDepth = 1000;

/**
 * Matches the start of a file in dqlited's `arrays` output format, `{"columns": [...], "rows": [`,
 * and captures the list of column names.
 */
const arraysHead =
  /^\{"columns": (\[(?:"(?:[^"\\]|\\.)*"(?:, )?)+\]), "rows": \[(?=\r?\n {2}\[|\]\})/;
const maxHeadLength = 64 * 1024;

/**
 * Reads the objects in a JSON array, consecutive objects as in JSON Lines, or the rows of the
 * `arrays` output format.
 * @throws Failure
 */
export async function* jsonRecords(source: SourceText): AsyncGenerator<Chunk<JsonRecord>> {
  const { text: start } = await source.start(maxHeadLength);
  const [head = '', list] = arraysHead.exec(start) ?? [];
  const names = list && distinctNames(parsed(list, source.name, 1).map(([, name]) => String(name)));
  const cutter = new ObjectCutter(source.name, head);
  const recordOf = ({ line, text }: { line: number; text: string }): JsonRecord => {
    const members = parsed(text, source.name, line);
    if (!names) return withoutRepeats(members, source.name, line);
    if (members.length === names.length) return members.map(([, one], i) => [names[i] ?? '', one]);
    throw badLine(
      source.name,
      line,
      `${counted(members.length, 'value')} instead of ${names.length}`,
    );
  };
  let unread = head.length;
  for await (const text of source.chunks()) {
    const objects = cutter.cut(text.slice(unread));
    unread = Math.max(0, unread - text.length);
    yield { rows: objects.map(recordOf), lineOf: (row) => objects[row]?.line ?? 0 };
  }
  cutter.end();
}

/** A key may be repeated with the same value, since that loses nothing. */
function withoutRepeats(members: JsonRecord, file: string, line: number): JsonRecord {
  const distinct = new Map<string, JsonMember>(members);
  if (distinct.size === members.length) return members;
  const [key] = members.find(([key, one]) => !isDeepStrictEqual(one, distinct.get(key))) ?? [];
  if (key === undefined) return [...distinct];
  throw badLine(file, line, `the key ${shown(key)} appears twice, with different values`);
}

function parsed(text: string, file: string, line: number): JsonRecord {
  makeRoomFor(text.length);
  try {
    return new JsonRowReader(text).members();
  } catch (error) {
    if (!(error instanceof InvalidJson)) throw error;
    const before = text.slice(0, error.at);
    // Start the excerpt at the key whose value is invalid.
    const key = /"[^"]*"\s*:[^:]*$/.exec(before.slice(-200))?.[0] ?? '';
    const [excerpt = ''] = (key + text.slice(before.length, before.length + 30)).split(/[\r\n]/);
    const where = excerpt === '' ? '' : ` at ${excerpt}`;
    throw badLine(file, line + countOf(before, '\n'), `invalid JSON (${error.message})${where}`);
  }
}

/**
 * The state machine for the text between top-level objects. For each state, it maps the next
 * character to the following state. A `{` stands for the whole object that it opens.
 */
const transitions = {
  start: { '[': 'arrayStart', '{': 'lines' },
  lines: { '{': 'lines' },
  arrayStart: { '{': 'afterElement', ']': 'afterArray' },
  afterElement: { ',': 'afterComma', ']': 'afterArray' },
  afterComma: { '{': 'afterElement' },
  // Accept consecutive arrays, because programs that fetch paginated results print one array per
  // page.
  afterArray: { '[': 'arrayStart' },
  // The states for dqlited's `arrays` output format, in which each row is an array and so starts
  // with `[` rather than `{`.
  rowsStart: { '[': 'afterRow', ']': 'afterRows' },
  afterRow: { ',': 'beforeRow', ']': 'afterRows' },
  beforeRow: { '[': 'afterRow' },
  afterRows: { '}': 'end' },
  end: {},
} as const;

type ParserState = keyof typeof transitions;

/** Finds the boundaries of the objects in a stream, so that they can be parsed one at a time. */
class ObjectCutter {
  readonly #file: string;
  #state: ParserState = 'start';
  #line = 1;
  /** The part of the current object that came in earlier chunks. */
  #begun = '';
  #firstLine = 1;
  #depth = 0;
  #inString = false;
  #isEscaped = false;

  /**
   * @param head the start of a file in the `arrays` format, which the caller has already consumed
   */
  constructor(file: string, head: string) {
    this.#file = file;
    if (head !== '') this.#state = 'rowsStart';
  }

  /** Returns the objects that end in this chunk. */
  cut(text: string): { text: string; line: number }[] {
    const objects = [];
    let start = 0;
    for (let at = 0; at < text.length; at++) {
      const character = text.charAt(at);
      if (this.#inString) this.#takeInString(character);
      else if (character === '\n') this.#line++;
      else if (this.#depth === 0) {
        this.#takeBetween(text, at);
        start = at;
      } else if (this.#takeInObject(character)) {
        objects.push({ text: this.#begun + text.slice(start, at + 1), line: this.#firstLine });
        this.#begun = '';
      }
    }
    if (this.#depth > 0) this.#begun += text.slice(start);
    makeRoomFor(this.#begun.length);
    if (this.#begun.length > maxRowLength) {
      const cause = `an object of more than ${maxRowLength} characters, or one that is never closed`;
      throw badLine(this.#file, this.#firstLine, cause);
    }
    return objects;
  }

  end(): void {
    if (this.#depth > 0) throw badLine(this.#file, this.#firstLine, 'an object is never closed');
    if (['start', 'lines', 'afterArray', 'end'].includes(this.#state)) return;
    throw badLine(this.#file, this.#line, 'the file ends before the "]" of its array');
  }

  #takeInString(character: string): void {
    if (character === '\n')
      throw badLine(this.#file, this.#line, 'invalid JSON (a string is not closed)');
    this.#inString = this.#isEscaped || character !== '"';
    this.#isEscaped = !this.#isEscaped && character === '\\';
  }

  /** Returns true if this character closes the object. */
  #takeInObject(character: string): boolean {
    if (character === '"') this.#inString = true;
    else if (character === '}' || character === ']') this.#depth--;
    else if ((character === '{' || character === '[') && ++this.#depth > maxDepth) {
      throw badLine(this.#file, this.#line, `more than ${maxDepth} levels of objects and arrays`);
    }
    return this.#depth === 0;
  }

  #takeBetween(text: string, at: number): void {
    const character = text.charAt(at);
    if (character.trim() === '') return;
    const allowed: Readonly<Record<string, ParserState>> = transitions[this.#state];
    const next = allowed[character];
    if (next === undefined) {
      const found = shown(
        text
          .slice(at)
          .split(/[\r\n]/, 1)
          .join(),
      );
      const expected = Object.keys(allowed).map(shown).join(' or ') || 'the end of the file';
      throw badLine(
        this.#file,
        this.#line,
        `${found} where ${expected} must come: each row is a JSON object (if this is not JSON, add --format csv)`,
      );
    }
    this.#state = next;
    this.#firstLine = this.#line;
    if (character === '{' || next === 'afterRow') this.#depth = 1;
  }
}
