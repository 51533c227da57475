import { RE2JSException, RE2Set } from 're2js';
import { assert } from '../../base/assert.ts';
import { sqlError } from '../own-sql.ts';
import type { Call } from './call.ts';
import type { Reservation } from './meter.ts';

/** The automaton of a pattern starts afresh when its states reach this size. */
const maxStatesBytes = 8 * 1024 * 1024;
/** A text is decoded and matched in pieces of this size, so it is never copied as a whole. */
const pieceBytes = 4096;
const work = { byte: 12, newState: 1000, instructionOfNewState: 100 } as const;

/** What re2js takes for the character after the last one. */
const endOfText = -1;
/** The bit with which re2js marks the start of the text, in a context or a start condition. */
const beginningOfText = 4;
const atBeginning = { context: () => beginningOfText };

/** A state of re2js's lazy DFA. */
interface State {
  readonly isMatch: boolean;
  readonly nfaStates: readonly number[];
  /** The known transitions by class of character, for each of the two kinds of search. */
  readonly next: readonly (State | null)[] | null;
  readonly nextAnchored: readonly (State | null)[] | null;
}

/**
 * A compiled pattern. It steps through re2js's lazy DFA itself, because the library's own loops
 * cannot be interrupted and do not report the memory of the states that they create.
 */
export class Matcher {
  /** Covers the program, and the states that have been created so far. */
  readonly memory: Reservation;
  readonly #dfa: RE2Set['dfa'];
  readonly #isAnchored: boolean;
  readonly #workPerState: number;
  #statesBytes = 0;

  /** @throws DqliteError for a pattern with a syntax error */
  constructor(pattern: string, memory: Reservation) {
    // Unlike RE2JS.compile, a set skips the one-pass analysis, whose time can be cubic.
    const set = new RE2Set(RE2Set.UNANCHORED, 0, maxStatesBytes);
    try {
      set.add(pattern);
      set.compile();
    } catch (error) {
      // A RangeError: the pattern is nested so deeply that it has exhausted the stack.
      if (!(error instanceof RE2JSException || error instanceof RangeError)) throw error;
      throw sqlError(`REGEXP: ${error.message.slice(0, 300)}`);
    }
    this.memory = memory;
    this.#dfa = set.dfa;
    this.#isAnchored = (set.prog.startCond() & beginningOfText) !== 0;
    this.#workPerState = work.newState + set.prog.numInst() * work.instructionOfNewState;
  }

  /** Whether the pattern matches somewhere in this UTF-8 text. @throws DqliteError */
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

/** Ends a piece between two characters. A character has at most three continuation bytes. */
function endOfPiece(text: Uint8Array, start: number): number {
  let end = Math.min(start + pieceBytes, text.length);
  for (const last = end + 3; end < last && ((text[end] ?? 0) & 0xc0) === 0x80; ) end++;
  return end;
}
