import { autocompletion, closeBrackets, completionKeymap } from '@codemirror/autocomplete';
import { defaultKeymap, history, historyKeymap } from '@codemirror/commands';
import { SQLite, type SQLNamespace, sql } from '@codemirror/lang-sql';
import { bracketMatching, HighlightStyle, syntaxHighlighting } from '@codemirror/language';
import { Compartment, EditorState } from '@codemirror/state';
import { drawSelection, EditorView, keymap, placeholder } from '@codemirror/view';
import { tags } from '@lezer/highlight';
import { useEffect, useRef } from 'preact/hooks';

interface EditorProps {
  /** The initial text. After that, the editor manages its own state. */
  readonly text: string;
  /** The tables and their columns, for autocompletion. */
  readonly schema: SQLNamespace;
  readonly changed: (text: string) => void;
  /** Called with the selected text, which may be empty, whenever it changes. */
  readonly selected: (text: string) => void;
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

function languageOf(schema: SQLNamespace) {
  return language.of(sql({ dialect: SQLite, schema, upperCaseKeywords: true }));
}

/**
 * An SQL editor. It lives in a shadow DOM, because the content security policy allows its styles
 * there but not in the main document.
 */
export function Editor({ changed, run, schema, selected, text }: EditorProps) {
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
          ...completionKeymap,
          ...defaultKeymap,
          ...historyKeymap,
        ]),
        history(),
        // The selection decides what runs, so it must stay visible when a button takes the focus.
        drawSelection(),
        closeBrackets(),
        bracketMatching(),
        autocompletion({ icons: false }),
        EditorView.lineWrapping,
        syntaxHighlighting(colours),
        theme,
        languageOf(schema),
        placeholder('SELECT …'),
        replaceSelected,
        EditorView.contentAttributes.of({ 'aria-label': 'SQL' }),
        EditorView.updateListener.of(({ docChanged, selectionSet, state }) => {
          if (docChanged) calls.current.changed(state.doc.toString());
          const { from, to } = state.selection.main;
          if (docChanged || selectionSet) calls.current.selected(state.sliceDoc(from, to));
        }),
      ],
    });
    const made = new EditorView({ state, root, parent: root });
    view.current = made;
    // Do not focus the editor on a phone, where the on-screen keyboard would cover the results.
    if (matchMedia('(hover: hover)').matches) made.focus();
    return () => made.destroy();
  }, []);
  useEffect(() => {
    view.current?.dispatch({
      effects: language.reconfigure(sql({ dialect: SQLite, schema, upperCaseKeywords: true })),
    });
  }, [schema]);
  return <div class="editor" ref={container} />;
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
