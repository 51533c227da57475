"""Sends its standard input over TLS, reads late and in small pieces, and ends with close_notify in both directions.

Usage: slow-tls-reader.py ADDRESS CERTIFICATES VERSION COUNT. Prints the first COUNT bytes that the server sends.
"""

import socket
import ssl
import sys
import time

address, folder, version, count = sys.argv[1:]
host, port = address.split(":")
context = ssl.create_default_context(cafile=f"{folder}/ca.crt")
context.load_cert_chain(f"{folder}/tls.crt", f"{folder}/tls.key")
context.minimum_version = context.maximum_version = ssl.TLSVersion[version]

plain = socket.socket()
plain.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
plain.connect((host, int(port)))
secure = context.wrap_socket(plain, server_hostname="dqlited")
secure.sendall(sys.stdin.buffer.read())
time.sleep(0.3)
left = int(count)
while left > 0:
    piece = secure.recv(min(left, 3000))
    if not piece:
        sys.exit(f"the connection ended {left} bytes early")
    sys.stdout.buffer.write(piece)
    left -= len(piece)
# Fails unless the server answers with its own close_notify.
secure.unwrap()
