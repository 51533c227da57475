/** The idle timeout of a connection, which is advertised in the `Keep-Alive` header. */
export const keepAliveMs = 60_000;
/** The timeout for receiving the request headers. */
export const headMs = 90_000;
