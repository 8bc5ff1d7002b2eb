// Usage: stack.js config|deploy. Judges the stack file on standard input as Docker would, with a real YAML parser:
// `config` loads it, and `deploy` also needs what the task of host-1 needs in order to start.

import { existsSync, readFileSync } from 'node:fs';
import { parse } from 'yaml';

function requirePath(path) {
  if (!existsSync(path)) throw new Error(`open ${path}: no such file or directory`);
}

function loadStack() {
  const stack = parse(readFileSync(0, 'utf8'), { merge: true });
  for (const service of Object.values(stack.services)) {
    for (const path of [service.env_file ?? []].flat()) requirePath(path);
  }
  return stack;
}

function deployStack({ services, secrets = {} }) {
  for (const [name, { external, file }] of Object.entries(secrets)) {
    if (external) throw new Error(`secret not found: ${name}`);
    requirePath(file);
  }
  const { image, volumes = [] } = services['host-1'];
  for (const volume of volumes) {
    if (volume.type !== 'volume') requirePath(volume.source ?? volume.split(':')[0]);
  }
  const images = readFileSync(`${process.env.SWARM}/images`, 'utf8').split('\n');
  if (!images.includes(image)) throw new Error(`No such image: ${image}`);
}

try {
  const stack = loadStack();
  if (process.argv[2] === 'deploy') deployStack(stack);
} catch (error) {
  process.stderr.write(`${error.message}\n`);
  process.exitCode = 1;
}
