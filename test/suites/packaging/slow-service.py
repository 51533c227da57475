"""A service of Type=notify that is slow to start and to stop. See systemd-service.test.ts."""

import os
import signal
import socket
import sqlite3
import sys
import time

name = sys.argv[1]
received = []


def notify(text):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
        sender.sendto(text.encode(), os.environ["NOTIFY_SOCKET"])


def log(file, text):
    with open(file, "a") as out:
        print(text, file=out)


def commit():
    token = os.urandom(8).hex()
    database.execute("INSERT INTO commits VALUES (?)", [token])
    log("acknowledged", token)


log("events", f"{name} starting")
# Like most programs, this one would die of a reload until it has started.
time.sleep(30)
for number in signal.SIGHUP, signal.SIGTERM:
    signal.signal(number, lambda number, _: received.append(number))
database = sqlite3.connect("app.db", isolation_level=None)
log("events", f"{name} ready")
notify("READY=1")
while signal.SIGTERM not in received:
    commit()
    notify("WATCHDOG=1")
    if signal.SIGHUP in received:
        received.remove(signal.SIGHUP)
        log("events", f"{name} reloaded")
    time.sleep(0.2)
notify("STOPPING=1")
with open("seconds-to-stop") as file:
    time.sleep(int(file.read()))
commit()
log("events", f"{name} stopped")
