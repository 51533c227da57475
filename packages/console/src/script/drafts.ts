/** This page's drafts, including those that the browser would not store. */
const drafts = new Map<string, string>();

/** The tab's own copy comes first, because another tab may have edited the same draft. */
const storages = ['sessionStorage', 'localStorage'] as const;

/** Returns the editor's text as it was last saved under this key. */
export function draftOf(key: string): string | undefined {
  try {
    const stored = storages.map((name) => window[name].getItem(key));
    return drafts.get(key) ?? stored.find((text) => text !== null);
  } catch {
    return drafts.get(key);
  }
}

/** Saves the editor's text. Returns false if it will not survive a reload. */
export function saveDraft(key: string, text: string): boolean {
  drafts.set(key, text);
  try {
    // If the new text does not fit, a reload must not bring back the text that it replaced.
    for (const name of storages) window[name].removeItem(key);
    for (const name of storages) window[name].setItem(key, text);
    return true;
  } catch {
    return false;
  }
}
