"""Runs a query over TLS. Arguments: the address of a server, a directory with tls.crt, tls.key and ca.crt, and the SQL."""

import asyncio
import ssl
import sys

import dqliteclient

# The drivers' timers follow real time and cannot be turned off. The test detects a hang instead.
NEVER = 86400

address, directory, sql = sys.argv[1:]
context = ssl.create_default_context(cafile=f"{directory}/ca.crt")
context.load_cert_chain(f"{directory}/tls.crt", f"{directory}/tls.key")


async def dial(address):
    host, _, port = address.rpartition(":")
    return await asyncio.open_connection(host, port, ssl=context, server_hostname="dqlited")


async def main():
    connection = await dqliteclient.connect(address, database="app", dial_func=dial, timeout=NEVER)
    print(await connection.fetchval(sql))
    await connection.close()


asyncio.run(main())
