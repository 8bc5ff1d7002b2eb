import { expect, test } from 'vitest';
import { readFunctions } from '../../../compiler/emit/scripts/functions.ts';
import { loadTemplates } from '../../../compiler/emit/templates.ts';
import { withDigest } from '../../../compiler/plan/digest.ts';
import type { Plan } from '../../../compiler/plan/ir.ts';
import { planOf, scriptTexts, type World } from '../world.ts';

const templates = loadTemplates();
const three: World = { servers: ['alive', 'returning', 'returning'] };

function script(plan: Plan, path: string): string {
  return scriptTexts(plan).get(path) ?? '';
}

/** The lines between two marks, without them. */
function between(text: string, from: string, to: string): string {
  const start = text.indexOf(from) + from.length;
  return text.slice(start, text.indexOf(to, start));
}

test('a script names the values it reads and no others', () => {
  const world: World = { servers: ['alive', 'lost', 'replaced'], clients: ['alive', 'replaced'] };
  for (const [path, text] of scriptTexts(planOf(world))) {
    const named = [...text.matchAll(/^readonly (?:-a )?([A-Z_]+)=/gmu)].map(([, name]) => name);
    const read = new Set([...text.matchAll(/\$\{[#!]?([A-Z_]+)/gu)].map(([, name]) => name));
    expect([path, named.filter((name) => !read.has(name))]).toEqual([path, []]);
  }
});

test('a script carries the functions that it reaches, and the same frame as every other', () => {
  const texts = [...scriptTexts(planOf({ ...three, clients: ['alive', 'replaced'] })).values()];
  expect(new Set(texts.map((text) => text.slice(text.indexOf('# ---- frame')))).size).toBe(1);
  const names = templates.functions.map(({ name }) => name);
  for (const text of texts) {
    const carried = readFunctions(between(text, '# ---- what the page calls', '# ---- frame'));
    expect(carried.map(({ name }) => name).filter((name) => !names.includes(name))).toEqual([]);
    for (const { name, text: own } of carried) {
      expect(text.replace(own, '')).toMatch(new RegExp(`(?<!\\w)${name}(?![\\w(])`, 'u'));
    }
  }
});

test('IPv6 addresses stand in brackets in URLs, and nowhere else', () => {
  const plan = planOf(three);
  const [host, ...others] = plan.cluster.hosts;
  if (host === undefined) throw new Error('no host');
  const hosts = [{ ...host, addresses: ['2001:db8::1'] as const }, ...others];
  const text = script({ ...plan, cluster: { ...plan.cluster, hosts } }, '01-prepare-on-s-1.sh');
  expect(text).toContain('http://[2001:db8::1]:3000');
  expect(text).toMatch(/is_host 's-1' .*'2001:db8::1'/u);
});

test('scripts of two hosts that come back differ in values and page only', () => {
  const plan = planOf(three);
  const tail = (path: string) => {
    const text = script(plan, path);
    return text.slice(text.indexOf('# ---- what the page calls'));
  };
  expect(tail('05-reattach-on-s-2.sh')).toBe(tail('06-reattach-on-s-3.sh'));
});

test('another inventory changes a script that does not use the value in the name of the plan only', () => {
  const withoutPlan = (text: string) => text.replace(/acme-s-1-[0-9a-f]{12}/gu, '');
  const before = planOf(three);
  const after = planOf({ ...three, recovery: { tokenWindow: 30 } });
  const path = '05-reattach-on-s-2.sh';
  expect(script(before, path)).not.toBe(script(after, path));
  expect(withoutPlan(script(before, path))).toBe(withoutPlan(script(after, path)));
});

test('only scripts of a bundle with tools check them, before anything else', () => {
  const plan = planOf(three);
  const tool = { architecture: 'arm64', version: '3.6.8', sha256: 'a'.repeat(64) } as const;
  const tools = (['etcd', 'etcdctl'] as const).map((name) => ({ ...tool, name }));
  for (const text of scriptTexts(withDigest({ ...plan, tools })).values()) {
    expect(text).toContain(`  '${tool.sha256}  arm64/etcdctl'\n`);
    expect(text).toContain('\n  take_tools\n  prove\n');
  }
  for (const text of scriptTexts(plan).values()) expect(text).not.toContain('take_tools');
});

test('what timers do comes from the inventory', () => {
  const before = { hour: 23, keep: 30, share: 5, rsync: 'nas:acme/', rclone: 's3:acme' };
  const plan = planOf({ ...three, before });
  const snapshot = script(plan, 'before/snapshot-on-s-2.sh');
  expect(snapshot).toContain('  keep_latest 30 5\n');
  expect(snapshot).toContain(` -- "\${file}" 'nas:acme/'\n`);
  expect(snapshot).toContain(`rclone copy -- "\${file}" 's3:acme'\n`);
  const timer = script(plan, 'before/install-timer-on-s-2.sh');
  expect(timer).toContain("-snapshot.timer\" '*-*-* 23:00'\n");
  expect(timer).toContain("-rehearse.timer\" 'Sun *-*-* 00:00'\n");
  expect(script(planOf(three), 'before/snapshot-on-s-2.sh')).not.toMatch(/rsync|rclone/u);
});
