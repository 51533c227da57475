/** The most expensive known calls of each added function, shared by a test and a benchmark. */
export interface CostlyCall {
  readonly name: string;
  readonly what: string;
  /** SQL for the value of the column `input.v`. */
  readonly input: string;
  /** Builds an expression that makes the call. `i` varies between calls to defeat caching. */
  readonly call: (i: number | string) => string;
  /**
   * Set if no input can make the call expensive, so that many calls fit between two time checks.
   */
  readonly isCheap?: true;
}

const repeated = (text: string, count: number): string =>
  `replace(hex(zeroblob(${count})), '00', '${text}')`;
const floats = `CAST(${repeated('abcd', 65_536)} AS BLOB)`;
const floatText = `'[' || ${repeated('0.123456789,', 65_535)} || '1]'`;
const otherText = (i: number | string): string => `'[' || ${i} || substr(v, 3)`;

const pattern = (what: string, input: string): CostlyCall => ({
  name: 'regexp',
  what,
  input,
  call: (i) => `'' REGEXP v || ${i}`,
});

/**
 * Builds the call with two input sizes: 900 kB, just below the size at which a call moves to an SQL
 * thread immediately, and 8 MB, far above it.
 */
const withLongText = (name: string, unit: string, call: string): CostlyCall[] =>
  [900_000, 8_000_000].map((bytes) => ({
    name,
    what: `${bytes} bytes`,
    input: repeated(unit, bytes / unit.length),
    call: () => call,
  }));

export const costlyCalls: readonly CostlyCall[] = [
  pattern('Unicode classes', repeated('\\pL{999}', 7)),
  pattern('repetitions', repeated('a{0,999}', 45)),
  pattern('folded ranges', `'(?i)' || ${repeated('[B-\\x{1e942}]', 15)}`),
  pattern('a long pattern', repeated('ab|', 16_000)),
  pattern('small patterns', "'\\pL{30}'"),
  {
    name: 'regexp',
    what: 'a new state for each character',
    input: 'hex(randomblob(2000))',
    call: () => "v REGEXP '[0-7].{900}x'",
  },
  ...withLongText('regexp', 'abcd', "v REGEXP 'd[a-c]*x'"),
  ...withLongText('sha256', 'abcd', 'sha256(v)'),
  ...withLongText('soundex', '....', 'soundex(v)'),
  ...withLongText('stddev', '0000', '(SELECT stddev(w) FROM (SELECT v AS w))'),
  ...withLongText('generate_series', '0000', '(SELECT value FROM generate_series(v, 0))'),
  ...['uuid4', 'uuid7'].map((name) => ({
    name,
    what: 'no input',
    input: '0',
    call: () => `${name}()`,
    isCheap: true as const,
  })),
  ...Object.entries({
    vector: 'vector(V)',
    vector32: 'vector32(V)',
    vector_extract: 'vector_extract(V)',
    vector_distance_cos: 'vector_distance_cos(V, V)',
    vector_distance_l2: 'vector_distance_l2(V, V)',
    libsql_vector_idx: 'libsql_vector_idx(V)',
    vector_top_k: "(SELECT id FROM vector_top_k('near', V, 1))",
  }).flatMap(([name, call]): CostlyCall[] => [
    { name, what: 'the largest blob', input: floats, call: () => call.replaceAll('V', 'v') },
    {
      name,
      what: 'the largest text',
      input: floatText,
      call: (i) => call.replaceAll('V', otherText(i)),
    },
  ]),
];

/** Creates the tables that the calls read. */
export const costlySchema = [
  'CREATE TABLE input (v)',
  'CREATE TABLE vectors (w)',
  'CREATE INDEX near ON vectors (libsql_vector_idx(w))',
  `INSERT INTO vectors VALUES (${floats})`,
];

/**
 * Builds a query with a thousand calls in one row. SQLite itself checks the time only between rows.
 */
export function thousandCalls({ call }: CostlyCall): string {
  const columns = Array.from({ length: 1000 }, (_, i) => `typeof(${call(i)})`);
  return `SELECT ${columns.join()} FROM input`;
}
