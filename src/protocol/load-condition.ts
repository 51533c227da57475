/** The values of a LOAD request's `onlyNew`, by what the file may replace. */
export const loadCondition = { anything: 0, nothing: 1, empty: 2 } as const;
