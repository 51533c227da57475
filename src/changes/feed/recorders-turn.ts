/** The maximum number of recorders that start their work in one turn of the event loop. */
export const recordersPerTurn = 128;

/** The recorders that are waiting, in one group for each of the next turns. */
const groups: (() => void)[][] = [];

/**
 * Resolves in a later turn of the event loop, in the order of the calls. A restore or a changed
 * default gives work to the recorders of all databases at once. Time slices alone would not spread
 * it, because an expired slice pauses only the recorder that notices.
 */
export function recordersTurn(): Promise<void> {
  return new Promise((resolve) => {
    const last = groups.at(-1);
    if (last === undefined) setImmediate(startGroup);
    if (last === undefined || last.length === recordersPerTurn) groups.push([resolve]);
    else last.push(resolve);
  });
}

function startGroup(): void {
  for (const start of groups.shift() ?? []) start();
  if (groups.length > 0) setImmediate(startGroup);
}
