/**
 * The nice value of SQL threads. Linux applies it per thread, so small requests and Raft take
 * precedence over long statements. The value is moderate because a higher one would also let other
 * programs starve the statements: when competing with a busy thread of normal priority, an SQL
 * thread gets a quarter of a CPU at this value, compared with 1.4% at the lowest priority. The
 * main thread keeps the default, because raising it increases the tail latency of local clients.
 */
export const statementPriority = 5;
