// Stands in front of dnsmasq, and delays, fails or drops queries as the parent process says.
import { createSocket } from 'node:dgram';
import { once } from 'node:events';

const [upstreamPort, ...ips] = process.argv.slice(2);
const serverFailure = 0x8182;
let fault = {};

for (const ip of ips) {
  const socket = createSocket(ip.includes(':') ? 'udp6' : 'udp4');
  socket.on('message', (query, { address, port }) => {
    const reply = (bytes) => socket.send(bytes, port, address, () => {});
    const applies = (fault.server ?? ip) === ip && query.includes(fault.label ?? '');
    const { delayMs = 0, fails, isSilent } = applies ? fault : {};
    if (isSilent) return;
    if (!fails) return void setTimeout(forward, delayMs, query, reply);
    query.writeUInt16BE(serverFailure, 2);
    reply(query);
  });
  await once(socket.bind(53, ip), 'listening');
}

function forward(query, reply) {
  const upstream = createSocket('udp4').once('message', (answer) => {
    upstream.close();
    reply(answer);
  });
  upstream.send(query, Number(upstreamPort), '127.0.0.1');
}

process.on('disconnect', () => process.exit());
process.on('message', (given) => {
  fault = given;
  process.send({});
});
