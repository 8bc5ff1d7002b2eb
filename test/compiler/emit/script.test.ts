import { expect, test } from 'vitest';
import { parseFunctions, selectReachableFunctions } from '../../../compiler/bash/functions.ts';
import { readChangeList } from '../../../compiler/emit/changes/list.ts';
import { removeHeaderAndConstants, splitScript } from '../../../compiler/emit/parts.ts';
import { describeGlobalsAndState } from '../../../compiler/emit/scripts/ownership.ts';
import { withDigest } from '../../../compiler/plan/digest.ts';
import type { Plan } from '../../../compiler/plan/ir.ts';
import { planOf, scriptTexts, type World } from '../inventories.ts';

const three: World = { servers: ['alive', 'returning', 'returning'] };
const everyRole: World = { servers: ['alive', 'lost', 'replaced'], clients: ['alive', 'replaced'] };

function getScript(plan: Plan, path: string): string {
  return scriptTexts(plan).get(path) ?? '';
}

function getSharedPart(text: string): string {
  return text.slice(text.indexOf('# ---- functions'));
}

test('functions are reached through calls and bare arguments, never through text', () => {
  const library = parseFunctions(`
# Calls the others. It's not in_comment.
entry() {
  local value="it's $(nested)"
  wait_for 'in_quotes' "in_quotes" passed
  cat <<END
in_quotes $(in_document)
END
} 2>/dev/null

nested() ( indirect )
${['passed', 'indirect', 'in_document', 'in_quotes', 'in_comment'].map((name) => `${name}() { :; }`).join('\n')}
`);
  const names = selectReachableFunctions(library, ['entry']).map(({ name }) => name);
  expect(names).toEqual(['entry', 'nested', 'passed', 'indirect', 'in_document']);
  expect(library[0]?.text).toMatch(/^# Calls the others.*\} 2>\/dev\/null$/su);
});

test.each(["/root/bob's/file", '/root/$(join_swarm)/file', '/root/" join_swarm "/file'])(
  'the path %s does not affect which functions a script has',
  (path) => {
    const emit = (file: string) => {
      const recovery = { snapshot: { path: `${file}.db` } };
      const plan = planOf({ ...three, swarm: { stackFile: file }, recovery });
      return [...scriptTexts(plan).values()].map(getSharedPart);
    };
    expect(emit(path)).toEqual(emit('/root/file'));
  },
);

test('a script uses every constant and function that it has', () => {
  for (const [path, text] of scriptTexts(planOf(everyRole))) {
    const names = [...text.matchAll(/^(?:readonly|declare) (?:-[aA] )?(\w+)=|^(\w+)\(\)/gmu)].map(
      ([, constant, name]) => constant ?? name ?? '',
    );
    const words: readonly string[] = text.replace(/^\s*#.*$/gmu, '').match(/\w+/gu) ?? [];
    const unused = names.filter((name) => words.indexOf(name) === words.lastIndexOf(name));
    expect([path, unused]).toEqual([path, []]);
  }
});

test('every script but the check has the same runtime', () => {
  const scripts = [...scriptTexts(planOf(everyRole))].filter(([path]) => path !== 'check.sh');
  const runtimes = new Set(scripts.map(([, text]) => text.split('# ---- runtime')[1]));
  expect([...runtimes]).toEqual([expect.stringContaining('main "$@"')]);
});

test('a script accepts exactly the options that its help lists', () => {
  for (const text of scriptTexts(planOf(everyRole)).values()) {
    const accepted = [...text.matchAll(/\['(--[a-z-]+)'\]='([^']*)'/gu)];
    const listed = [...text.matchAll(/^# {3}(--[a-z][a-z-]*)(?: (\S+))? {3}/gmu)];
    expect(accepted.map(([, flag, value]) => [flag, value])).toEqual(
      listed.map(([, flag, value = '']) => [flag, value]),
    );
  }
});

test('IPv6 addresses are bracketed in URLs, and nowhere else', () => {
  const plan = planOf(three);
  const [host, ...others] = plan.cluster.hosts;
  if (host === undefined) throw new Error('no host');
  const hosts = [{ ...host, addresses: ['2001:db8::1'] as const }, ...others];
  const text = getScript({ ...plan, cluster: { ...plan.cluster, hosts } }, 's-1/8-verify.sh');
  expect(text).toContain("API_URL='http://[2001:db8::1]:3000'");
  expect(text).toContain("ADDRESS='2001:db8::1'");
});

test("below its values, a job's script is the same on every host", () => {
  const plan = planOf(everyRole);
  const texts = scriptTexts(plan);
  const copies = plan.scripts.map(
    ({ role, path }) => role + removeHeaderAndConstants(texts.get(path) ?? ''),
  );
  expect(new Set(copies).size).toBe(new Set(plan.scripts.map(({ role }) => role)).size);
});

test('a new client host renames nothing, and changes only the values of the scripts', () => {
  const servers = ['-', '-', '-'] as const;
  const before = scriptTexts(planOf({ servers, clients: ['-'] }));
  const after = scriptTexts(planOf({ servers, clients: ['-', '-'] }));
  for (const [path, text] of before) {
    const changed = after.get(path) ?? '';
    expect(removeHeaderAndConstants(changed) === removeHeaderAndConstants(text), path).toBe(true);
    const known = new Set(text.split('\n'));
    expect(changed.split('\n').filter((line) => !known.has(line)).length, path).toBeLessThan(16);
  }
});

test("a client host's scripts name no other client host", () => {
  const texts = [...scriptTexts(planOf(everyRole))].filter(([path]) => path.startsWith('c-1/'));
  expect(texts).not.toEqual([]);
  expect(texts.filter(([, text]) => text.includes('c-2')).map(([path]) => path)).toEqual([]);
});

test('every script of a bundle with tools has their checksums', () => {
  const plan = planOf(three);
  const tool = { architecture: 'arm64', version: '3.6.8', sha256: 'a'.repeat(64) } as const;
  const tools = (['etcd', 'etcdctl'] as const).map((name) => ({ ...tool, name }));
  for (const text of scriptTexts(withDigest({ ...plan, tools })).values()) {
    expect(text).toContain(`  '${tool.sha256}  arm64/etcdctl'\n`);
  }
  for (const text of scriptTexts(plan).values()) expect(text).toContain('BUNDLED_TOOLS=()');
});

test('the backup schedule, retention and targets come from the inventory', () => {
  const before = { hour: 23, keep: 30, share: 5, rsync: 'nas:acme/', rclone: 's3:acme' };
  const plan = planOf({ ...three, before: { ...before, allowUnencrypted: true } });
  const snapshot = getScript(plan, 'before/backup.sh');
  expect(snapshot).toContain('prune_backups 30 720 5');
  expect(snapshot).toContain("'nas:acme/'");
  expect(snapshot).toContain("'s3:acme/'");
  const timer = getScript(plan, 'before/install-timer.sh');
  expect(timer).toContain("'*-*-* 23:00'");
  expect(timer).toContain("'Sun *-*-* 00:30'");
  expect(getScript(planOf(three), 'before/backup.sh')).not.toMatch(/rsync -|rclone copy/u);
});

test('a script has a heading for each subject and file that it reaches, and for no other', () => {
  const text = getScript(planOf(three), 's-1/4-start.sh');
  expect(text.match(/^# Messages, /gmu)).toHaveLength(1);
  expect(text).toMatch(/^# ==== 1\. Base =+\n# Messages, .*\n(?:#.*\n)*# Sets: .*LAST_STATE/mu);
  expect(text).toMatch(/^# ==== 12\. Promotion =+\n(?:#.*\n)*# State in plan-recovery.*holds/mu);
  expect(text).toMatch(/^# == new-addresses\.sh\n# A host has "moved"/mu);
  expect(text).not.toMatch(/^# ==== \d+\. Backup/mu);
});

test('the contents list the chapters in the order in which they follow the main section', () => {
  const text = getScript(planOf(three), 's-1/1-prepare.sh');
  const chapters = ['Core', 'Rarer core', 'Read-only'];
  expect(text.match(/(?<=^# #### ).*(?= #+$)/gmu)).toEqual(chapters);
  expect(text.match(/(?<=^# {3}#### ).*?(?= {2})/gmu)).toEqual(chapters);
  const steps = [
    'require_fencing',
    'prepare_snapshot',
    'stage_restored_data',
    'force_new_swarm_cluster',
  ];
  const positions = steps.map((name) => text.indexOf(`\n${name}() `));
  expect(positions).not.toContain(-1);
  expect(positions).toEqual(positions.toSorted((a, b) => a - b));
});

test.each(['1-prepare', '2-restore', '3-rewrite', '4-start'])(
  'every change on the usual path of %s is in the first chapter, in the first half of the script',
  (name) => {
    const text = getScript(planOf(three), `s-1/${name}.sh`);
    const lines = text.split('\n');
    const usual = (readChangeList(text) ?? []).filter(({ step, conditions }) =>
      [...step.conditions, ...conditions].every(({ isRare }) => !isRare),
    );
    expect(usual).not.toEqual([]);
    const last = Math.max(...usual.map(({ line }) => line));
    expect(last).toBeLessThan(lines.findIndex((line) => /^# #### (?:Rarer|Read)/u.test(line)));
    expect(last).toBeLessThan(lines.length / 2);
  },
);

test('only check.sh probes the other servers, and phases 1 to 4 do not', () => {
  const phases = ['1-prepare', '2-restore', '3-rewrite', '4-start'].map((name) =>
    getScript(planOf(three), `s-1/${name}.sh`),
  );
  expect(phases.join('')).not.toContain('probe_server');
});

test('headings belong to no digest, whether the script was just emitted or is read again', () => {
  const text = getScript(planOf(three), 's-1/2-restore.sh');
  const edited = splitScript(text.replace('# Messages, ', '# Errors, '));
  const emitted = splitScript(text);
  expect(edited.main).toBe(emitted.main);
  expect(edited.functions.map(({ text }) => text)).toEqual(
    emitted.functions.map(({ text }) => text),
  );
  expect(splitScript(text.replace('# Messages, ', 'reboot # ')).main).toContain('reboot');
});

test('a subject sets the variables that outlive its functions', () => {
  const functions = parseFunctions(`observe() {
  local -A SEEN=()
  SEEN[a]=1 FOUND+=(a)
  IFS=, read -r FIRST _
  TZ=UTC date
  mapfile -t LINES <plan-recovery/log
}`);
  expect(describeGlobalsAndState(functions)).toEqual([
    '#',
    '# Sets: FIRST, FOUND, LINES',
    '# State in plan-recovery/, on disk or in etcd: log',
  ]);
});
