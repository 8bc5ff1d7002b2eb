// @module-tag slow
// The table at the top of the audit is written by hand. These tests compare it with what the scripts declare.

import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { type Change, readChangeList } from '../../../compiler/emit/changes/list.ts';
import { createScriptEmitter } from '../../../compiler/emit/scripts/script.ts';
import { loadTemplates } from '../../../compiler/emit/templates.ts';
import { parseInventory } from '../../../compiler/inventory/parse.ts';
import { buildPlan } from '../../../compiler/plan/build.ts';
import { listPreflightChecks } from '../../../compiler/review/checks.ts';
import { indexFunctions } from '../../../compiler/review/paths.ts';
import { describeAuditParts, getAuditPartOf } from '../../../compiler/review/review-parts.ts';
import { locateSections } from '../../../compiler/review/sections.ts';
import { unwrap } from '../../tools/unwrap.ts';

type Rule = readonly [change: RegExp, column: 'etcd' | 'hosts' | 'data', words: RegExp];

/** The first rule that matches a change, with its note, says which words have to cover it. */
const rules: readonly Rule[] = [
  [/^etcdctl (put|del) (--prefix )?plan-recovery/u, 'etcd', /own keys/u],
  [/\/patroni\//u, 'etcd', /leader key/u],
  [/^etcdctl (put|del) <key root>/u, 'etcd', /internal keys/u],
  [/^etcdctl user /u, 'etcd', /logins/u],
  [/^etcdctl member |\/v1\/(hosts|cluster\/join)/u, 'etcd', /members/u],
  [/^(etcd|etcdutl|etcdctl (snapshot|defrag|alarm)) /u, 'etcd', /snapshot/u],
  [/^mv .*\betcd\b/u, 'etcd', /data|members/u],
  [
    /^docker (run --rm|exec --interactive|service \w+ .*plan-recovery-query)/u,
    'hosts',
    /short-lived containers/u,
  ],
  [
    /^(docker (swarm|node|stack)|ss) (?!update --label-rm)|\/(swarm\/join|\S+\/create)/u,
    'hosts',
    /Swarm/u,
  ],
  [/^(chattr|chown) /u, 'hosts', /credentials synchronous/u],
  [/^psql COPY .*runs sync/u, 'hosts', /(sync|shell commands) through Postgres/u],
  [/^ip rule /u, 'hosts', /gossip/u],
  [/^(docker|systemctl) kill /u, 'hosts', /Kills/u],
  [/^docker service rm /u, 'data', /Deletes a database/u],
  [/^DELETE \S+\/databases\//u, 'data', /Deletes a database/u],
  [/remove_host=|deletes the half-added/u, 'data', /Drops a/u],
  [/\/v1\/databases/u, 'data', /\bnodes?\b/u],
  [/<Patroni>\/restart/u, 'hosts', /through Patroni/u],
  [/pg_dump/u, 'data', /Drops a/u],
  [/^psql .*application rows|disables its triggers/u, 'data', /Inserts, updates and deletes rows/u],
  [
    /^psql .*(the rebuilt node|before it creates Spock|post_init)/u,
    'data',
    /Copies or restores a node/u,
  ],
  [
    /^psql .*plan_(comparison|recovery|sandbox)\b/u,
    'data',
    /own schema|Copies or restores a node/u,
  ],
  [/^psql .*pg_terminate_backend.*its own session/u, 'data', /Reads whole tables/u],
  [/^psql .*pg_terminate_backend/u, 'data', /sessions/u],
  [/^psql .*(replication_slot|pg_replication_origin_advance)/u, 'data', /slots/u],
  [/^psql .*setval/u, 'data', /sequence/u],
  [
    /^psql .*(default_transaction_read_only|spock\.readonly|pg_reload_conf)/u,
    'data',
    /pause writes/u,
  ],
  [/^psql UPDATE spock\./u, 'data', /Spock's catalogs/u],
  [/^psql COPY .* pg_service\.conf/u, 'hosts', /configuration|database instances/u],
  // These leave every row as it is.
  [
    /^psql (CHECKPOINT|CREATE (TEMP|FUNCTION pg_temp)|.*(sync_event|emit_message|switch_wal|standby_snapshot|xact_id))/u,
    'data',
    /./u,
  ],
  [
    /^(docker|systemctl|write|mv|rm|find|rsync|rclone|\{chown\S+) /u,
    'hosts',
    /Control Plane|Postgres|timers/u,
  ],
];

const irreversibleRules: readonly (readonly [change: RegExp, words: RegExp])[] = [
  [/^docker (swarm|node) /u, /Swarm/u],
  [/^etcdctl txn/u, /promotion/u],
  [/setval/u, /Sequences/u],
  [/pg_replication_(origin|slot)_advance/u, /subscription/u],
  [/pg_drop_replication_slot/u, /slots/u],
  [/^etcdctl user delete/u, /logins/u],
  [/^etcdctl member remove|host_statuses/u, /hosts/u],
  [/\/cancel/u, /cancelled task/u],
  [/^DELETE \S+\/databases\/|^docker service rm /u, /databases/u],
  [/remove_host=|half-added|drop the lost instances/u, /database nodes/u],
  [/^(rm|find) \S.*\/snapshots\//u, /backups/u],
];

const templates = loadTemplates();
const spell = ({ command, note }: Change) => `${command} (${note})`;

describe.each([
  ['five-servers-and-clients', true],
  ['systemd', true],
  ['total-loss', false],
])('%s, repairRows %s', (example, repairRows) => {
  const file = new URL(`../../../generated/${example}/inventory.json`, import.meta.url);
  const inventory = JSON.parse(readFileSync(file, 'utf8'));
  const text = JSON.stringify({ ...inventory, recovery: { ...inventory.recovery, repairRows } });
  const plan = buildPlan(unwrap(parseInventory(text, example)).inventory);
  const scripts = plan.scripts.map(createScriptEmitter(plan, templates).emit);

  test.each(describeAuditParts(plan))('the words for $title cover its changes', (part) => {
    const changes = scripts
      .filter(({ path }) => getAuditPartOf(path) === part.name)
      .flatMap(({ text }) => readChangeList(text) ?? []);
    const uncovered = changes.map(spell).filter((change) => {
      const rule = rules.find(([pattern]) => pattern.test(change));
      return rule === undefined || !rule[2].test(part[rule[1]]);
    });
    const unmentioned = changes
      .filter(({ isIrreversible }) => isIrreversible)
      .map(spell)
      .filter(
        (change) =>
          !irreversibleRules.find(([pattern]) => pattern.test(change))?.[1].test(part.irreversible),
      );
    expect([...new Set(uncovered)]).toEqual([]);
    expect([...new Set(unmentioned)]).toEqual([]);
  });

  test('every preflight check has a comment that the audit can show', () => {
    const checks = scripts.flatMap(({ text }) =>
      listPreflightChecks(indexFunctions(locateSections(text))),
    );
    const names = checks.filter(({ summary }) => summary === '').map(({ name }) => name);
    expect(checks.length).toBeGreaterThan(100);
    expect([...new Set(names)]).toEqual([]);
  });
});
