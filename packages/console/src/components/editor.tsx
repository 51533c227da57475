import {
  acceptCompletion,
  autocompletion,
  currentCompletions,
  selectedCompletionIndex,
  setSelectedCompletion,
} from '@codemirror/autocomplete';
import { defaultKeymap, history, historyKeymap, insertNewline } from '@codemirror/commands';
import { bracketMatching, HighlightStyle, syntaxHighlighting } from '@codemirror/language';
import { Compartment, EditorState } from '@codemirror/state';
import { drawSelection, EditorView, keymap, lineNumbers, placeholder } from '@codemirror/view';
import { tags } from '@lezer/highlight';
import type { RefObject } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { type Schema, sqliteLanguage } from '../script/sqlite-language.ts';

export interface EditorHandle {
  /** Returns the selection, or the whole text if nothing is selected. */
  chosen(): { readonly text: string; readonly firstLine: number };
}

interface EditorProps {
  /** Set once the editor exists. */
  readonly handle: RefObject<EditorHandle | null>;
  /** The initial text. After that, the editor manages its own state. */
  readonly text: string;
  /** The names for autocompletion. */
  readonly schema: Schema;
  readonly changed: (text: string) => void;
  /** Called whenever the selection may have changed. */
  readonly selected: (hasSelection: boolean) => void;
  /** Called on Ctrl+Enter. */
  readonly run: () => void;
}

const colours = HighlightStyle.define([
  { tag: tags.keyword, color: 'var(--keyword)', fontWeight: '600' },
  { tag: [tags.string, tags.special(tags.string)], color: 'var(--string)' },
  { tag: [tags.number, tags.bool, tags.null], color: 'var(--literal)' },
  { tag: [tags.lineComment, tags.blockComment], color: 'var(--muted)' },
]);

const theme = EditorView.theme({
  '&': { color: 'var(--text)', fontSize: '14px' },
  '&.cm-focused': { outline: '2px solid var(--accent)', outlineOffset: '1px' },
  '.cm-content': {
    fontFamily: 'var(--mono)',
    minHeight: '7em',
    padding: '10px',
  },
  '.cm-gutters': {
    fontFamily: 'var(--mono)',
    background: 'none',
    color: 'var(--muted)',
    borderColor: 'var(--line)',
  },
  '.cm-lineNumbers .cm-gutterElement': { padding: '0 8px' },
  '.cm-cursor': { borderLeftColor: 'var(--text)' },
  '.cm-selectionBackground': {
    background: 'color-mix(in srgb, var(--read) 30%, transparent) !important',
  },
  '.cm-scroller': { maxHeight: '45vh' },
  '.cm-tooltip': {
    background: 'var(--surface)',
    color: 'var(--text)',
    border: '1px solid var(--line)',
  },
  '.cm-tooltip-autocomplete > ul > li[aria-selected]': {
    background: 'var(--accent)',
    color: 'var(--on-accent)',
  },
  '.cm-placeholder': { color: 'var(--muted)' },
});

const language = new Compartment();

/**
 * An SQL editor. It lives in a shadow DOM, because the content security policy allows its styles
 * there but not in the main document.
 */
export function Editor({ changed, handle, run, schema, selected, text }: EditorProps) {
  const container = useRef<HTMLDivElement>(null);
  const view = useRef<EditorView | undefined>(undefined);
  const calls = useRef({ changed, run, selected });
  calls.current = { changed, run, selected };
  useEffect(() => {
    const parent = container.current;
    if (parent === null) return;
    const root = parent.shadowRoot ?? parent.attachShadow({ mode: 'open' });
    const runNow = (): boolean => {
      calls.current.run();
      return true;
    };
    const state = EditorState.create({
      doc: text,
      extensions: [
        keymap.of([
          { key: 'Mod-Enter', run: runNow },
          { key: 'Tab', run: complete },
          // The default adds indentation and removes spaces, even inside a string.
          { key: 'Enter', run: insertNewline, shift: insertNewline },
          ...defaultKeymap,
          ...historyKeymap,
        ]),
        history(),
        // The selection decides what runs, so it must stay visible when a button takes the focus.
        drawSelection(),
        lineNumbers(),
        bracketMatching(),
        // Enter accepts the selected completion, so none is selected until the user picks one.
        autocompletion({
          icons: false,
          selectOnOpen: false,
          interactionDelay: 0,
          filterStrict: true,
        }),
        EditorView.lineWrapping,
        syntaxHighlighting(colours),
        theme,
        language.of(sqliteLanguage(schema)),
        placeholder('SELECT …'),
        replaceSelected,
        EditorView.contentAttributes.of({ 'aria-label': 'SQL' }),
        EditorView.updateListener.of(({ docChanged, selectionSet, state }) => {
          if (docChanged) calls.current.changed(state.doc.toString());
          if (docChanged || selectionSet) calls.current.selected(!state.selection.main.empty);
        }),
      ],
    });
    const made = new EditorView({ state, root, parent: root });
    view.current = made;
    handle.current = { chosen: () => chosenIn(made.state) };
    // Do not focus the editor on a phone, where the on-screen keyboard would cover the results.
    if (matchMedia('(hover: hover)').matches) made.focus();
    return () => made.destroy();
  }, []);
  useEffect(() => {
    view.current?.dispatch({ effects: language.reconfigure(sqliteLanguage(schema)) });
  }, [schema]);
  return <div class="editor" ref={container} />;
}

function chosenIn({ doc, selection: { main } }: EditorState): ReturnType<EditorHandle['chosen']> {
  const { from, to } = main.empty ? { from: 0, to: doc.length } : main;
  return { text: doc.sliceString(from, to), firstLine: doc.lineAt(from).number };
}

/** Accepts the selected completion, or else the first. Returns false if there are none. */
function complete(view: EditorView): boolean {
  if (currentCompletions(view.state).length === 0) return false;
  view.dispatch({ effects: setSelectedCompletion(selectedCompletionIndex(view.state) ?? 0) });
  acceptCompletion(view);
  return true;
}

/**
 * Handles typing over a selection. The browser's default would copy the selection's style into an
 * inline attribute, which the content security policy forbids.
 */
const replaceSelected = EditorView.domEventHandlers({
  beforeinput({ data, inputType, isComposing }, view) {
    const { state } = view;
    if (inputType !== 'insertText' || data === null || isComposing) return false;
    if (state.selection.main.empty) return false;
    view.dispatch(state.replaceSelection(data), { userEvent: 'input.type' });
    return true;
  },
});
