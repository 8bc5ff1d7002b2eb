// A name server on 127.0.0.2 that never answers, one on 127.0.0.3 that knows only host-1.test, and that host's API.

import { createSocket } from 'node:dgram';
import { createServer } from 'node:http';

createSocket('udp4').bind(53, '127.0.0.2');
const nameServer = createSocket('udp4').bind(53, '127.0.0.3');
nameServer.on('message', (query, sender) => {
  const question = query.subarray(12, query.indexOf(0, 12) + 5);
  const isKnown = question.includes('\x06host-1\x04test\0');
  const hasAddress = isKnown && question.readUInt16BE(question.length - 4) === 1;
  const header = [0x81, isKnown ? 0x80 : 0x83, 0, 1, 0, hasAddress ? 1 : 0, 0, 0, 0, 0];
  const record = hasAddress ? [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 60, 0, 4, 127, 0, 0, 1] : [];
  const response = Buffer.from([...query.subarray(0, 2), ...header, ...question, ...record]);
  nameServer.send(response, sender.port, sender.address);
});
createServer((_, response) => response.end('up')).listen(3000, '127.0.0.1');
