/**
 * The nice value of SQL threads. Linux gives each thread a priority of its own, so small requests
 * and Raft go first. Other programs go first too: beside a busy thread of normal priority, a thread
 * gets a quarter of a CPU at this value, and would get 1.4 % at the lowest priority.
 */
export const statementPriority = 5;
