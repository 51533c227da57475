import { RE2JSException, RE2Set } from 're2js';
import { assert } from '../../base/assert.ts';
import { sqlError } from '../../sql/own-sql.ts';
import type { Call } from './call.ts';
import type { Reservation } from './meter.ts';

/** A pattern's DFA cache is flushed when its states reach this size. */
const maxStatesBytes = 8 * 1024 * 1024;
/** The input is decoded and matched in chunks of this size, so that it is never copied in full. */
const pieceBytes = 4096;
const work = { byte: 12, newState: 1000, instructionOfNewState: 100 } as const;

/** The pseudo-character that re2js uses for the end of the input. */
const endOfText = -1;
/**
 * The flag with which re2js marks the start of the input. It appears both in the context passed to
 * the DFA and in the start condition of an anchored pattern.
 */
const beginningOfText = 4;
const atBeginning = { context: () => beginningOfText };

/** A state of re2js's lazy DFA. */
interface State {
  readonly isMatch: boolean;
  readonly nfaStates: readonly number[];
  /**
   * The cached transitions by character class, for unanchored and anchored searches respectively.
   */
  readonly next: readonly (State | null)[] | null;
  readonly nextAnchored: readonly (State | null)[] | null;
}

/**
 * A compiled pattern. It drives re2js's lazy DFA directly, because the library's own loops cannot
 * be interrupted and do not report the memory used by the states they create.
 */
export class Matcher {
  /** The memory reserved for the compiled program and the DFA states created so far. */
  readonly memory: Reservation;
  readonly #dfa: RE2Set['dfa'];
  readonly #isAnchored: boolean;
  readonly #workPerState: number;
  #statesBytes = 0;

  /** @throws DqliteError if the pattern has a syntax error */
  constructor(pattern: string, memory: Reservation) {
    // Use an RE2Set because, unlike RE2JS.compile, it skips the one-pass analysis, which can take
    // cubic time.
    const set = new RE2Set(RE2Set.UNANCHORED, 0, maxStatesBytes);
    try {
      set.add(pattern);
      set.compile();
    } catch (error) {
      // A RangeError means that the pattern is nested deeply enough to overflow the stack.
      if (!(error instanceof RE2JSException || error instanceof RangeError)) throw error;
      throw sqlError(`REGEXP: ${error.message.slice(0, 300)}`);
    }
    this.memory = memory;
    this.#dfa = set.dfa;
    this.#isAnchored = (set.prog.startCond() & beginningOfText) !== 0;
    this.#workPerState = work.newState + set.prog.numInst() * work.instructionOfNewState;
  }

  /**
   * Returns whether the pattern matches anywhere in the UTF-8 `text`.
   * @throws DqliteError
   */
  test(text: Uint8Array, call: Call): boolean {
    let state: State = this.#dfa.start(atBeginning, 0);
    for (let start = 0; start < text.length && !this.#isDecided(state); ) {
      const end = endOfPiece(text, start);
      call.spend((end - start) * work.byte);
      const piece = Buffer.from(text.buffer, text.byteOffset + start, end - start).toString();
      state = this.#read(state, piece, call);
      start = end;
    }
    return state.isMatch || this.#next(state, this.#dfa.numClasses, endOfText, call).isMatch;
  }

  #read(from: State, piece: string, call: Call): State {
    let state = from;
    for (let i = 0; i < piece.length && !this.#isDecided(state); i++) {
      const codePoint = piece.codePointAt(i) ?? 0;
      if (codePoint > 0xffff) i++;
      state = this.#next(state, this.#dfa.runeClass(codePoint), codePoint, call);
    }
    return state;
  }

  #isDecided({ isMatch, nfaStates }: State): boolean {
    return isMatch || nfaStates.length === 0;
  }

  #next(state: State, characterClass: number, codePoint: number, call: Call): State {
    const known = (this.#isAnchored ? state.nextAnchored : state.next)?.[characterClass];
    return known ?? this.#create(state, characterClass, codePoint, call);
  }

  #create(state: State, characterClass: number, codePoint: number, call: Call): State {
    const dfa = this.#dfa;
    call.spend(this.#workPerState + dfa.numClasses);
    const anchor = this.#isAnchored ? RE2Set.ANCHOR_START : RE2Set.UNANCHORED;
    const next: State | null =
      dfa.step(state, characterClass, codePoint, anchor) ??
      dfa.step(dfa.resetCache(state), characterClass, codePoint, anchor);
    assert(next !== null, 'two states of the largest program fit into an empty automaton');
    const statesBytes = maxStatesBytes - dfa.memBudget;
    this.memory.add(statesBytes - this.#statesBytes);
    this.#statesBytes = statesBytes;
    return next;
  }
}

/**
 * Returns the end of the chunk at `start`, extended to a character boundary. A character has at
 * most three continuation bytes.
 */
function endOfPiece(text: Uint8Array, start: number): number {
  let end = Math.min(start + pieceBytes, text.length);
  for (const last = end + 3; end < last && ((text[end] ?? 0) & 0xc0) === 0x80; ) end++;
  return end;
}
