import { expect, test } from 'vitest';
import { parseInventory } from '../../../compiler/inventory/parse.ts';
import { buildPlan } from '../../../compiler/plan/build.ts';
import {
  consequences,
  describeSettingEffect,
  listUncoveredRisks,
} from '../../../compiler/settings/consequences.ts';
import { listSettings, readInventory } from '../../../compiler/settings/list.ts';
import { renderInventoryReference } from '../../tools/inventory-reference.ts';
import { unwrap } from '../../tools/unwrap.ts';

const hosts = [1, 2, 3].map((n) => ({ id: `s-${n}`, addresses: [`10.0.0.${n}`], mode: 'server' }));

function describeInventory(settings: object) {
  const text = JSON.stringify({ cluster: 'acme', hosts, ...settings });
  const inventory = readInventory(buildPlan(unwrap(parseInventory(text, 'a.json')).inventory));
  if (inventory === null) throw new Error('no inventory');
  const particular = listSettings(inventory).filter(({ isDefault }) => !isDefault);
  return {
    keys: particular.map(({ key }) => key),
    warned: particular
      .filter((each) => describeSettingEffect(inventory, each).isWarning)
      .map(({ key }) => key),
    gaps: listUncoveredRisks(inventory)
      .flatMap(({ text, isWarning }) => (isWarning ? text : []))
      .join('\n'),
  };
}

test('every key of the schema has a consequence', () => {
  const keys = renderInventoryReference().match(/(?<=^\| `)[^`]+/gmu) ?? [];
  const leaves = keys.filter((key) => !keys.some((other) => other.startsWith(`${key}.`)));
  expect(leaves.length).toBeGreaterThan(40);
  expect(
    leaves.filter((key) => !(key in consequences || key.replace(/\.\w+$/u, '') in consequences)),
  ).toEqual([]);
});

test('a default is not listed, even if the inventory spells it out', () => {
  expect(describeInventory({ before: { keep: 14 }, recovery: { repairRows: true } }).keys).toEqual(
    [],
  );
  expect(describeInventory({ orchestrator: 'systemd' }).keys).toEqual(['orchestrator']);
  expect(describeInventory({ swarm: { stack: 'cp' } }).keys).toEqual(['swarm.stack']);
});

test.each([
  ['recovery', 'revisionBump', 'none', true],
  ['recovery', 'revisionBump', 1000, true],
  ['recovery', 'tokenWindow', 0, true],
  ['recovery', 'rejoin', 'guide', true],
  ['recovery', 'repairRows', false, false],
  ['before', 'keep', 1, true],
  ['before', 'keep', 30, false],
  ['before', 'schedule', 'hourly', true],
  ['before', 'rsync', '/var/backups', true],
  ['before', 'rsync', 'root@10.0.0.2:acme/', true],
  ['before', 'rsync', 'rsync://s-2/acme', true],
  ['before', 'rsync', 'backup.example.com:acme/', false],
  ['before', 'rclone', 's3/acme', true],
])('%s.%s as %j is listed, and whether it is a warning: %s', (object, name, value, isWarning) => {
  const consent = /^r(?:sync|clone)$/u.test(name) ? { allowUnencrypted: true } : {};
  const { keys, warned } = describeInventory({ [object]: { [name]: value, ...consent } });
  expect(keys).toEqual([name, ...Object.keys(consent)].map((key) => `${object}.${key}`));
  expect(warned).toEqual(isWarning ? [`${object}.${name}`] : []);
});

test.each([
  [{}, /^No backup leaves the cluster[^\n]*$/u],
  [
    { before: { rclone: 's3:acme', allowUnencrypted: true } },
    /^The copies are not encrypted[^\n]*$/u,
  ],
  [{ recovery: { host: 's-2' } }, /works only if s-2 survives/u],
])('the gaps of %j', (settings, words) => {
  expect(describeInventory(settings).gaps).toMatch(words);
});
