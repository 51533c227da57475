import { useLayoutEffect } from 'preact/hooks';

let unsavedForms = 0;

/** Makes the browser ask before it closes or reloads the tab, until the result is called. */
export function askBeforeUnload(): () => void {
  const ask = (event: Event): void => event.preventDefault();
  addEventListener('beforeunload', ask);
  return () => removeEventListener('beforeunload', ask);
}

/** While `hasEdits` is true, the user is asked before any navigation discards the component. */
export function useLeaveGuard(hasEdits: boolean): void {
  useLayoutEffect(() => {
    if (!hasEdits) return undefined;
    const release = askBeforeUnload();
    unsavedForms++;
    return () => {
      unsavedForms--;
      release();
    };
  }, [hasEdits]);
}

/** Returns whether another page of the console may replace this one. */
export function mayLeave(): boolean {
  return unsavedForms === 0 || confirm('Leave this page, and discard your changes?');
}
