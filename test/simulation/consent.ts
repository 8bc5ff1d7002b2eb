// Nothing irreversible happens that the confirmed screen did not name. This is judged from the world, and from the
// text that the operator has seen.

import { Finding } from '../../compiler/drill/invariants.ts';
import { readCalls, readWorld } from '../../compiler/drill/world.ts';

/** The words that a screen must have for each irreversible call. */
const warnings: readonly (readonly [call: RegExp, words: RegExp])[] = [
  [/^docker swarm init --force-new-cluster/u, /Cannot be undone: .*every container/u],
  [/^docker swarm leave/u, /Cannot be undone: .*(leaving that Swarm|every container)/u],
  [/^docker node rm/u, /Cannot be undone: .*former node|Swarm +is created anew/u],
  [/DELETE .*\/v1\/databases\/app/u, /app .*DELETED/u],
  [/^etcdutl snapshot restore/u, /etcd +(is restored from|starts from)/u],
];

/** It is shown without a question, and so permits none of the above. */
const harmlessScreen =
  /What happens:\n(?: {2}.* {2}(?:are verified|gets its Control Plane|gets its backups).*\n)+\n(?!Cannot|Type show)/u;

function listPlacements(): readonly string[] {
  const { spec } = JSON.parse(readWorld('state/database/app.json') || '{}') as {
    readonly spec?: { readonly nodes: readonly { name: string; host_ids: readonly string[] }[] };
  };
  return (spec?.nodes ?? []).flatMap(({ name, host_ids }) => host_ids.map((id) => `${name} ${id}`));
}

/** Watches one command. Call `check` with the new output at each question, and at the end. */
export function watchConsent(host: string) {
  let placements = listPlacements();
  let checkedCalls = 0;
  let confirmed = { screen: '', typed: '' };

  function insist(isNamed: boolean, event: string): void {
    if (!isNamed) throw new Finding(`${event}, but the confirmed screen was: ${confirmed.screen}`);
  }

  function checkCall(command: string, output: string): void {
    // To wait for a host after all loses nothing, so that decision is saved without a question.
    const savesDecisions = /plan-recovery\/incident|\/fates\b/u.test(command);
    if (savesDecisions && output.includes('is no longer to be replaced or retired')) return;
    insist(confirmed.screen !== '', command);
    for (const [call, words] of warnings) {
      if (call.test(command)) insist(words.test(confirmed.screen), command);
    }
    const removed = /etcdctl .*del \S*\/hosts\/(\S+)/u.exec(command)?.[1];
    if (removed !== undefined) insist(confirmed.typed.split(',').includes(removed), command);
  }

  function checkDrop(placement: string): void {
    const [node, lostHost] = placement.split(' ');
    const named = `(app:${node}\\b.*(DROPPED|loses its instance)|app +loses what).* ${lostHost}(,|$)`;
    insist(
      new RegExp(`${named}|app .*DELETED`, 'mu').test(confirmed.screen),
      `${placement} was dropped`,
    );
  }

  return {
    confirm(screen: string, typed: string): void {
      confirmed = { screen: screen.slice(screen.lastIndexOf('What happens:')), typed };
    },
    withdraw(): void {
      confirmed = { screen: '', typed: '' };
    },
    check(output: string): void {
      confirmed.screen ||= harmlessScreen.exec(output)?.[0] ?? '';
      const changes = readCalls(host).filter(({ isChange }) => isChange);
      for (const { command } of changes.slice(checkedCalls)) checkCall(command, output);
      const current = listPlacements();
      for (const gone of placements.filter((one) => !current.includes(one))) checkDrop(gone);
      if (/^Promoting /mu.test(output)) {
        insist(/Cannot be undone: .*promoting/u.test(confirmed.screen), 'a replica was promoted');
      }
      [placements, checkedCalls] = [current, changes.length];
    },
  };
}
