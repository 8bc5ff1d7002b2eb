// The questions that `plan init` asks on a terminal.

import { expect, test } from 'vitest';
import { buildInventory } from '../../../compiler/init/merge.ts';
import { promptForMissingValues } from '../../../compiler/init/prompts.ts';
import { parseInventory } from '../../../compiler/inventory/parse.ts';
import { unwrap } from '../../tools/unwrap.ts';

const key = 'age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p';

/** Gives these answers in turn, then ends the input. The host's peer port and mode are unknown. */
async function interview(...answers: string[]) {
  const host = { id: 'h-1', addresses: ['10.0.0.1'], dataDirectory: '/data/cp' };
  const hosts = [{ ...host, apiPort: 3000, etcdClientPort: 2379 }];
  const draft = buildInventory([{ source: 'api', authority: 'cluster', scheme: 'http', hosts }], {
    cluster: 'acme',
    writtenBy: 'plan init 0',
  });
  let screen = '';
  const text = await promptForMissingValues(JSON.stringify(draft, null, 2), {
    ask: async (prompt) => {
      screen += prompt;
      return answers.shift() ?? null;
    },
    say: (line) => {
      screen += `${line}\n`;
    },
  });
  return { text, screen, parsed: parseInventory(text, 'i.json') };
}

test('the answers give an inventory with a stack file and encrypted off-host copies', async () => {
  const { parsed, text, screen } = await interview(
    ...['cp', ' /root//stack.yaml ', 'server', '12380', 'me@vault:acme/', '', `Public key: ${key}`],
  );
  expect(unwrap(parsed).inventory).toMatchObject({
    swarm: { stack: 'cp', stackFile: '/root/stack.yaml' },
    before: { rsync: 'me@vault:acme/', rclone: null, recipients: [key] },
  });
  expect(text).toContain('"etcdPeer": 12380');
  expect(screen).toMatch(/\nports\.etcdPeer of h-1: on the host: .*\n\[2380\] /u);
});

test('Enter takes the default, and leaves a required value open', async () => {
  const { text, screen } = await interview(...Array<string>(7).fill(''));
  expect(JSON.parse(text)).toMatchObject({
    swarm: { stack: 'control-plane', stackFile: null },
    hosts: [{ mode: expect.stringMatching(/^\?\? /u), ports: { etcdPeer: 2380 } }],
    before: { rsync: null, rclone: null, recipients: [] },
  });
  expect(screen).toContain('[answer later] ');
});

test('a wrong answer is explained and asked for again, and a private key is never stored', async () => {
  const { parsed, text, screen } = await interview(
    ...['', 'stack.yaml', '', 'server', '', 'me@vault', 'me@vault:', ''],
    ...['AGE-SECRET-KEY-1ABC', key.slice(0, -1), key],
  );
  expect(unwrap(parsed).inventory.before).toMatchObject({ rsync: 'me@vault:', recipients: [key] });
  expect(screen).toContain('before.rsync is me@vault, which is a directory on the server itself');
  expect(screen).toContain('contains a private key');
  expect(text + screen).not.toContain('AGE-SECRET');
});

test('the end of input keeps the answers so far', async () => {
  const { text } = await interview('cp');
  expect(JSON.parse(text).swarm).toEqual({
    stack: 'cp',
    stackFile: expect.stringMatching(/^\?\? /u),
  });
});

test('typing the default that a prompt shows is the same as Enter', async () => {
  const typed = await interview('', 'none', '', '2380', 'none', 'none', 'none');
  expect(typed.text).toBe((await interview(...Array<string>(7).fill(''))).text);
});
