/**
 * Ignores the rest of a double click whose first click has pressed a button that is no longer under
 * the pointer. The second click would otherwise act on whatever took the button's place, such as
 * the row behind a dialog that has just closed.
 */
export function ignoreStrayClicks(): void {
  let pressed: Element | null = null;
  const filter = (event: MouseEvent): void => {
    const button = (event.target as Element).closest('button');
    if (event.detail < 2) pressed = button;
    else if (pressed !== null && pressed !== button) {
      event.preventDefault();
      event.stopPropagation();
    }
  };
  for (const type of ['mousedown', 'click', 'dblclick'] as const)
    addEventListener(type, filter, { capture: true });
}
