// Finds bash and jq functions that no script uses.

import { readdirSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { parseFunctions } from '../../compiler/bash/functions.ts';
import { emitBundle } from '../../compiler/bundle/bundle.ts';
import { loadTemplates } from '../../compiler/emit/templates.ts';
import { parseInventory } from '../../compiler/inventory/parse.ts';
import { buildPlans } from '../../compiler/pipeline/compile.ts';
import { unwrap } from '../tools/unwrap.ts';

const folder = new URL('../../templates/', import.meta.url);
const sources = readdirSync(folder, { recursive: true, encoding: 'utf8' })
  .filter((path) => /\.(sh|sh\.hbs|jq)$/u.test(path))
  .map((path) => ({ path, text: readFileSync(new URL(path, folder), 'utf8') }));

/** These are inlined into other jq programs, and never called. */
const jqModules = sources
  .flatMap(({ text }) => [...text.matchAll(/^include "(.*)";$/gmu)])
  .map(([, name = '']) => `jq_${name.replaceAll('-', '_')}`);

/** The distinct scripts of a cluster that uses every feature, before an incident and after a total loss. */
function emitScripts(orchestrator: string): readonly string[] {
  const createHost = (mode: string, index: number) => ({
    id: `h-${index}`,
    addresses: [`10.0.0.${index + 1}`],
    mode,
  });
  const hosts = ['server', 'server', 'client'].map(createHost);
  const inventory = {
    cluster: 'all',
    orchestrator,
    api: { scheme: 'https', caCert: '/a/ca', clientCert: '/a/cert', clientKey: '/a/key' },
    before: {
      rsync: 'vault:all',
      rclone: 's3:all',
      recipients: ['age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p'],
    },
    hosts,
  };
  const totalLoss = {
    ...inventory,
    swarm: orchestrator === 'swarm' ? { stackFile: '/a/stack' } : {},
    recovery: {
      host: 'h-0',
      snapshot: { source: 'saved', path: '/a/backup', sha256: 'a'.repeat(64) },
    },
    hosts: hosts.map((host) => ({ ...host, state: 'replaced' })),
  };
  return [inventory, totalLoss].flatMap((value) => {
    const plans = buildPlans(unwrap(parseInventory(JSON.stringify(value), 'all')).inventory);
    const files = [...emitBundle(plans.slice(0, 1), null, loadTemplates())];
    return files.filter(({ path }) => path.endsWith('.sh')).map(({ text }) => text);
  });
}

// A script carries only the library functions that it reaches, so this also finds a dead chain of calls.
test('every library function ends up in a script', () => {
  const scripts = ['swarm', 'systemd'].flatMap(emitScripts);
  const { library, monitoringLibrary } = loadTemplates();
  const functions = [library.swarm, library.systemd, monitoringLibrary]
    .flatMap(parseFunctions)
    .filter(({ name }) => !jqModules.includes(name));
  expect(functions.length).toBeGreaterThan(300);
  const dead = functions.filter(({ text }) => !scripts.some((script) => script.includes(text)));
  expect(dead.map(({ name }) => name)).toEqual([]);
});

test('every function of a template, and every jq function, is mentioned besides its definition', () => {
  const definition = /^ *(\w+)\(\) |\bdef (\w+)[:(]/gmu;
  const texts = [...sources.map(({ text }) => text), loadTemplates().library.swarm];
  const code = texts.map((text) => text.replace(/^ *#.*$/gmu, '').replace(definition, ''));
  const mentioned = new Set(code.join('\n').match(/\w+/gu));
  const dead = sources.flatMap(({ path, text }) =>
    [...text.matchAll(definition)]
      .map(([, bash, jq]) => bash ?? jq ?? '')
      .flatMap((name) => (mentioned.has(name) ? [] : `${path}: ${name}`)),
  );
  expect(dead).toEqual([]);
});
