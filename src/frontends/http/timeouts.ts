/** The idle timeout of a connection, which is advertised in the `Keep-Alive` header. */
export const KEEP_ALIVE_MS = 60_000;
/** The timeout for receiving the request headers. */
export const HEAD_MS = 90_000;
