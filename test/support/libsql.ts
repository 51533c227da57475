/** A libSQL protocol request in JSON form. */
export type LibsqlRequest = { readonly type: string; readonly [field: string]: unknown };

/** A minimal libSQL client that sends exactly what the test specifies. */
export class LibsqlStream {
  readonly url: string;
  baton: string | null = null;

  /** @param url the database's URL, such as http://127.0.0.1:9001/app */
  constructor(url: string) {
    this.url = url;
  }

  /** Sends requests, and returns a response or an error for each. */
  // biome-ignore lint/suspicious/noExplicitAny: tests compare the responses with `match`
  async send(...requests: LibsqlRequest[]): Promise<any[]> {
    const { body, status } = await post(`${this.url}/v3/pipeline`, { baton: this.baton, requests });
    if (status !== 200) throw new Error(`${status} ${body}`);
    const { baton, results } = JSON.parse(body);
    this.baton = baton;
    // biome-ignore lint/suspicious/noExplicitAny: see above
    return results.map(({ response, error }: any) => error ?? response);
  }

  /** Runs a statement, and returns its result or error. */
  // biome-ignore lint/suspicious/noExplicitAny: see above
  async execute(sql: string, ...values: (string | number | null)[]): Promise<any> {
    const [response] = await this.send(execute(sql, ...values));
    return response.result ?? response;
  }
}

/** Builds a request that runs one statement. */
export function execute(sql: string, ...values: (string | number | null)[]): LibsqlRequest {
  return { type: 'execute', stmt: statement(sql, ...values) };
}

/** Builds a statement for an `execute` or `batch` request. */
export function statement(sql: string, ...values: (string | number | null)[]) {
  const args = values.map((value) => {
    if (value === null) return { type: 'null' };
    if (typeof value === 'string') return { type: 'text', value };
    return { type: 'integer', value: String(value) };
  });
  return { sql, args };
}

/** Posts `body` as JSON. */
export function post(url: string, body: unknown): ReturnType<typeof ask> {
  return ask(url, JSON.stringify(body));
}

/** Posts `body` verbatim. A byte order mark in the response is preserved. */
export async function ask(
  url: string,
  body: string | Uint8Array,
  headers: Record<string, string> = {},
): Promise<{ readonly status: number; readonly body: string }> {
  const response = await fetch(url, { method: 'POST', body, headers });
  return { status: response.status, body: String(Buffer.from(await response.arrayBuffer())) };
}
