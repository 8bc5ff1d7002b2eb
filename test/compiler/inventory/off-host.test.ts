// Off-host targets that are not off the hosts, and values as people paste them.

import { expect, test } from 'vitest';
import { checkOffHostCopy } from '../../../compiler/inventory/off-host.ts';
import { parseInventory } from '../../../compiler/inventory/parse.ts';
import { unwrap } from '../../tools/unwrap.ts';

function parse(settings: object, host: object = {}) {
  const hosts = [1, 2, 3].map((n) => ({
    id: `host-${n}`,
    addresses: [`10.0.0.${n}`, `2001:db8::${n}`],
    mode: 'server',
    ...host,
  }));
  return parseInventory(JSON.stringify({ cluster: 'acme', hosts, ...settings }), 'i.json');
}

test.each<readonly [object, string]>([
  [{}, 'note INV062'],
  [{ rsync: 'backup@vault.example.com:acme/' }, ''],
  [{ rsync: 'rsync://vault/acme' }, ''],
  [{ rsync: 'backup@[2001:db8::9]:acme' }, ''],
  [{ rsync: '/mnt/share/acme' }, ''],
  [{ rclone: 's3:acme' }, ''],
  [{ rsync: 'root@host-2:backups' }, 'note INV062'],
  [{ rsync: 'root@[2001:DB8::2]:backups' }, 'note INV062'],
  [{ rsync: 'localhost:backups' }, 'note INV062'],
  [{ rsync: 'root@host-2:backups', rclone: 's3:acme' }, ''],
  [{ rsync: 'backup@vault.example.com' }, 'note INV059'],
  [{ rsync: 'backup@vault/acme:1' }, 'note INV059'],
  [{ rsync: '~/backups' }, 'note INV059'],
  [{ rsync: '/data/pgedge/control-plane/copies/' }, 'note INV059'],
  [{ rclone: 's3/acme' }, 'note INV059'],
  [{ rsync: 'ssh://vault/srv/acme' }, 'note INV065'],
  [{ rsync: 'SFTP://me@vault:2222/acme' }, 'note INV065'],
  [{ rsync: 's3://bucket/acme' }, 'note INV065'],
  [{ rclone: 'gs://bucket' }, 'note INV065'],
  [{ rsync: 'vault:~/backups' }, ''],
  [{ rsync: 'vault:/srv/a@b' }, ''],
  [{ rsync: 'rsync://me@vault:873/acme/a@b' }, ''],
  [{ rsync: 'rsync://[2001:db8::9]/acme/a@b' }, ''],
  [{ rclone: 'drive:me@example.com/acme' }, ''],
  [{ rclone: '/tmp' }, 'note INV059'],
])('the target %j gives "%s"', (before, want) => {
  const parsed = unwrap(parse({ before: { ...before, allowUnencrypted: true } }));
  const found = [...parsed.diagnostics, ...checkOffHostCopy(parsed, 'i.json')].map(
    ({ severity, code }) => `${severity} ${code}`,
  );
  expect(found.join()).toBe(want);
});

test.each(['/data/cp/', '/data//cp', '//data/./cp//', '/data/cp/.'])('%s is /data/cp', (path) => {
  const pasted = parse({ recovery: { tools: { directory: path } } }, { dataDirectory: path });
  const tidy = parse(
    { recovery: { tools: { directory: '/data/cp' } } },
    { dataDirectory: '/data/cp' },
  );
  expect(unwrap(pasted).inventory).toEqual(unwrap(tidy).inventory);
});

test.each(['/root/stack.yaml/', '/root/../stack.yaml', './stack.yaml', '~/stack.yaml'])(
  'the file %s is not guessed at',
  (stackFile) => {
    expect(parse({ swarm: { stackFile } }).diagnostics).toMatchObject([{ code: 'INV010' }]);
  },
);

test('null answers every optional question of plan init', () => {
  const before = { rsync: null, rclone: null, recipients: [null] };
  expect(unwrap(parse({ before })).inventory).toEqual(unwrap(parse({})).inventory);
});

test('an optional question that stays open is a note, and leaves the key unset', () => {
  const open = '?? how';
  const parsed = unwrap(
    parse({
      swarm: { stackFile: open },
      before: { rsync: open, rclone: open, recipients: [open] },
    }),
  );
  expect(parsed.inventory).toEqual(unwrap(parse({})).inventory);
  expect(parsed.diagnostics.map(({ code }) => code)).toEqual(Array(4).fill('INV063'));
});

test.each([{ recipients: `age1${'q'.repeat(58)}` }, { files: `/${'a'.repeat(99)}` }])(
  'a string in place of a list gets one error: %j',
  (before) => {
    expect(parse({ before }).diagnostics).toMatchObject([
      { code: 'INV006', remedy: 'Put the value in square brackets.' },
    ]);
  },
);

test('with an off-host target, the question of the key must be answered', () => {
  const parseKeys = (recipients: readonly string[]) =>
    parse({ before: { rclone: 'vault:acme', recipients } });
  expect(parseKeys(['?? how'])).toMatchObject({ ok: false, diagnostics: [{ code: 'INV061' }] });
  expect(parseKeys([]).diagnostics).toMatchObject([{ code: 'INV058' }]);
});

test.each([
  'rsync://me:hunter2@vault/acme',
  'rsync://me:hunter2/x@vault/acme',
  'rsync://me:hunter2 !%@@vault/acme',
  'sftp://:hunter2@vault',
  'me:hunter2@vault:acme',
  ':s3,secret_access_key=hunter2:acme',
])('the target %s is refused without showing its password', (target) => {
  for (const program of ['rsync', 'rclone']) {
    const text = JSON.stringify({ before: { [program]: target, allowUnencrypted: true } });
    for (const variant of [text, text.replaceAll('/', '\\/'), text.slice(0, -2)]) {
      const parsed = parseInventory(variant, 'i.json');
      expect(parsed).toMatchObject({ ok: false, diagnostics: [{ code: 'INV071', line: null }] });
      expect(JSON.stringify(parsed)).not.toContain('hunter2');
    }
  }
});

test.each(['me:hunter2@vault', 'me:hunter2@vault/acme', 'me:hunter2/x@vault:acme/'])(
  'for rsync, %s has a password too',
  (rsync) => {
    const { diagnostics } = parse({ before: { rsync, allowUnencrypted: true } });
    expect(diagnostics).toMatchObject([{ code: 'INV071' }]);
  },
);

test.each([
  ['clé de sauvegarde', true],
  ['hidden\u202Etext', false],
])('an SSH key with the comment %j is accepted: %s', (comment, isAccepted) => {
  const key = `ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI${'A'.repeat(43)} ${comment}`;
  expect(parse({ before: { rclone: 'vault:acme', recipients: [key] } }).ok).toBe(isAccepted);
});
