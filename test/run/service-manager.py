"""Starts a service as systemd does, and prints what it has seen. See supervision.test.ts."""

import json
import os
import socket
import struct
import subprocess
import sys

SERVICE = """
import json, os, signal, socket
def notify(text):
    socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM).sendto(text.encode(), os.environ["NOTIFY_SOCKET"])
signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
notify(f"READY=1\\nSTATUS=serving\\nMAINPID={os.getpid()}")
notify("WATCHDOG=1")
signal.sigwait({signal.SIGTERM})
notify("STOPPING=1")
owns = os.environ["WATCHDOG_PID"] == os.environ["LISTEN_PID"] == str(os.getpid())
print(json.dumps({"ownsVariables": owns, "socket": os.read(3, 100).decode()}))
"""

address, *command = sys.argv[1:]
ours, theirs = socket.socketpair()
ours.send(b"activated")
inbox = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
inbox.bind("\0" + address[1:] if address.startswith("@") else address)
inbox.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
inbox.settimeout(120)

setup = f'export WATCHDOG_PID=$$ LISTEN_PID=$$ LISTEN_FDS=1; exec "$@" 3<&{theirs.fileno()}'
main = subprocess.Popen(
    ["sh", "-c", setup, "sh", *command, sys.executable, "-c", SERVICE],
    env={**os.environ, "NOTIFY_SOCKET": address},
    pass_fds=[theirs.fileno()],
    stdout=subprocess.PIPE,
)
messages = []
for count in range(3):
    if count == 2:
        main.terminate()
    text, [(_, _, credentials)], _, _ = inbox.recvmsg(4096, 64)
    if struct.unpack("3i", credentials)[0] == main.pid:
        messages.append(text.decode())
program = json.loads(main.communicate()[0])
print(json.dumps({"fromMainProcess": messages, "program": program, "code": main.returncode}))
