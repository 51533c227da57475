"""Restores one database from an archive in a directory, as docs/reference/archive-format.md describes it.

Arguments: the directory of one cluster in the archive, the database, the moment in milliseconds since 1970, the file to write.
"""

import pathlib
import struct
import subprocess
import sys

PAGE = 4096
cluster, database, moment, target = sys.argv[1:]
cluster = pathlib.Path(cluster)
moment = int(moment)


def unpack(path):
    return subprocess.run(["lz4", "-d", "-c", path], check=True, capture_output=True).stdout


def time_in(name):
    from datetime import datetime, timezone

    time = datetime.strptime(name, "%Y%m%dT%H%M%S.%fZ").replace(tzinfo=timezone.utc)
    return round(time.timestamp() * 1000)


def text(data, at):
    end = data.index(0, at)
    return data[at:end].decode(), at + (end - at + 8) // 8 * 8


def unpack_block(block, dictionary):
    out, at = bytearray(dictionary), 0

    def length(value):
        nonlocal at
        more = 255 if value == 15 else 0
        while more == 255:
            more, at = block[at], at + 1
            value += more
        return value

    while True:
        token, at = block[at], at + 1
        literals = length(token >> 4)
        out += block[at : at + literals]
        at += literals
        if at == len(block):
            return bytes(out[len(dictionary) :])
        (distance,), at = struct.unpack_from("<H", block, at), at + 2
        for _ in range(length(token & 15) + 4):
            out.append(out[-distance])


def crc_of_byte(value):
    value <<= 24
    for _ in range(8):
        value = (value << 1 ^ (0x04C11DB7 if value >> 31 else 0)) & 0xFFFFFFFF
    return value


CRC_TABLE = [crc_of_byte(byte) for byte in range(256)]


def crc(data):
    value = 0
    for byte in data:
        value = (value << 8 & 0xFFFFFFFF) ^ CRC_TABLE[value >> 24 ^ byte]
    return value


def expand(pages, command, at):
    """Returns the pages of a delta."""
    (_, groups), at = struct.unpack_from("<II", command, at), at + 8
    result = {}
    for _ in range(groups):
        count, size, checksum = struct.unpack_from("<HHI", command, at)
        words = struct.unpack_from(f"<{count}I", command, at + 8)
        numbers = [word & 0x7FFFFFFF for word in words]
        at += 8 + 4 * count
        bases = (pages.get(word & 0x7FFFFFFF, bytes(PAGE)) for word in words if word >> 31)
        content = unpack_block(command[at : at + size], b"".join(bases))
        assert crc(struct.pack(f"<{count}I", *numbers) + content) == checksum
        result.update({number: content[i * PAGE : (i + 1) * PAGE] for i, number in enumerate(numbers)})
        at += size
    return result


parts = {}


def apply(pages, command):
    """Applies the data of a log entry. Returns False when it is too late."""
    if command[1] not in (2, 5, 6):
        return True
    name, at = text(command, 8)
    (time,) = struct.unpack_from("<Q", command, at)
    if time >= moment:
        return False
    if name != database:
        return True
    if command[1] == 6:
        pages.update(expand(pages, command, at + 8))
        return True
    (count,) = struct.unpack_from("<I", command, at + 16)
    numbers = struct.unpack_from(f"<{count}Q", command, at + 24)
    contents = at + 24 + 8 * count
    # Pages of a large transaction count when its last part is here.
    number_of_part, is_last = struct.unpack_from("<II", command, at + 8)
    if command[1] == 2 or number_of_part == 0:
        parts.clear()
    for i, number in enumerate(numbers):
        parts[number] = command[contents + i * PAGE : contents + (i + 1) * PAGE]
    if is_last:
        pages.update(parts)
    return True


pages = {}
index = 0
for path in sorted((cluster / "snapshots").glob("*"), reverse=True):
    last, time, identity = path.name.split("-")
    if time_in(time) >= moment:
        continue
    data = b"".join(unpack(part)[: 16 << 20] for part in sorted((cluster / "parts" / identity).iterdir()))
    at = 16
    for _ in range(struct.unpack_from("<Q", data, 8)[0]):
        name, at = text(data, at)
        (size,) = struct.unpack_from("<Q", data, at)
        at += 16
        if name == database:
            pages = {i // PAGE + 1: data[at + i : at + i + PAGE] for i in range(0, size, PAGE)}
        at += size
    index = int(last)
    break

done = False
for path in sorted((cluster / "log").iterdir()):
    data = unpack(path)
    version, first, count = struct.unpack_from("<QQQ", data, 0)
    head = 24 if version == 1 else 40
    at = head + 16 * count
    for i in range(count):
        _, kind, size = struct.unpack_from("<QII", data, head + 16 * i)
        if first + i == index + 1 and not done:
            done = kind == 1 and not apply(pages, data[at : at + size])
            index += 1
        at += size

# Page 1 says how many pages the database has.
(total,) = struct.unpack_from(">I", pages[1], 28)
with open(target, "wb") as file:
    for number in range(1, total + 1):
        file.write(pages.get(number, bytes(PAGE)))
