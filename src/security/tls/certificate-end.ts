/**
 * A socket emits this event just before the server closes it because the client's certificate is
 * no longer valid. A listener may write a few last bytes, but cannot keep the connection open.
 */
export const certificateEndEvent = 'certificateEnd';
