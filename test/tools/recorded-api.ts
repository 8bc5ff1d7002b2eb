// Serves recorded Control Plane responses on a free loopback port, and prints its URL.
// Also writes a matching stack file to the path given as an argument.

import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { stringify } from 'yaml';

interface Exchange {
  readonly path: string;
  readonly status: number;
  readonly body: { readonly hosts?: readonly { readonly id: string; readonly data_dir: string }[] };
}

const recording: readonly Exchange[] = JSON.parse(
  readFileSync(new URL('../fixtures/recordings/0.10.json', import.meta.url), 'utf8'),
);
const findResponse = (url?: string) =>
  recording.find(({ path, status }) => path === url && status === 200)?.body;

const services = (findResponse('/v1/hosts')?.hosts ?? []).map(({ id, data_dir }) => [
  id,
  { environment: { PGEDGE_HOST_ID: id, PGEDGE_DATA_DIR: data_dir } },
]);
writeFileSync(String(process.argv[2]), stringify({ services: Object.fromEntries(services) }));

const server = createServer((request, response) => {
  const body = findResponse(request.url);
  response
    .writeHead(body ? 200 : 404, { 'content-type': 'application/json' })
    .end(JSON.stringify(body ?? {}));
}).listen(0, '127.0.0.1', () => {
  process.stdout.write(`http://127.0.0.1:${(server.address() as AddressInfo).port}\n`);
});
