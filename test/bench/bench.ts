// Measures the time and memory of each command of the built program, for clusters of several sizes. Run it on an idle
// machine: npm run bench [-- --rounds N --against OTHER/dist/cli.js CLIENTS...]

import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { glob } from 'zx';

const home = fileURLToPath(new URL('../../', import.meta.url));
const cli = join(home, 'dist/cli.js');
const place = mkdtempSync(join(tmpdir(), 'plan bench '));
const { values, positionals } = parseArgs({
  options: { rounds: { type: 'string', default: '3' }, against: { type: 'string' } },
  allowPositionals: true,
});

interface Cost {
  readonly seconds: number;
  readonly mebibytes: number;
}

/** Runs a command to its end, or until it prints `until`. The memory is the peak of plan's own process. */
async function run(program: string, args: readonly string[], until?: string): Promise<Cost> {
  const began = performance.now();
  const child = spawn(process.execPath, [program, ...args], { cwd: place });
  const cost = { seconds: 0, mebibytes: 0 };
  const sampler = setInterval(() => {
    const status = readFileSync(`/proc/${child.pid}/status`, 'utf8');
    cost.mebibytes = Number(/VmHWM:\s+(\d+)/u.exec(status)?.[1] ?? cost.mebibytes * 1024) / 1024;
  }, 20);
  let errors = '';
  child.stderr.on('data', (chunk) => {
    errors += chunk;
  });
  child.stdout.on('data', (chunk) => {
    if (until === undefined || cost.seconds > 0 || !String(chunk).includes(until)) return;
    cost.seconds = (performance.now() - began) / 1000;
    child.kill();
  });
  const [status] = await once(child, 'exit');
  clearInterval(sampler);
  // `plan diff` exits with 1 if the bundles differ.
  if (cost.seconds === 0 && status !== Number(args[0] === 'diff'))
    throw new Error(`${args.join(' ')}: ${errors}`);
  return { ...cost, seconds: cost.seconds || (performance.now() - began) / 1000 };
}

async function measure(attempt: () => Promise<Cost>): Promise<Cost> {
  const costs: Cost[] = [];
  for (let round = 0; round < Number(values.rounds); round += 1) costs.push(await attempt());
  return costs.sort((a, b) => a.seconds - b.seconds)[costs.length >> 1] as Cost;
}

const remove = (name: string) => rmSync(join(place, name), { recursive: true, force: true });

function compile(program: string, name: string): Promise<Cost> {
  remove(name);
  return run(program, ['compile', `${name}.json`, '--out', name, '--no-lint']);
}

/** Three servers alone, or five with client hosts. No host is declared lost. */
function writeInventory(name: string, clients: number, recovery = {}): number {
  const servers = clients === 0 ? 3 : 5;
  const hosts = Array.from({ length: servers + clients }, (_, n) => ({
    id: `host-${n + 1}`,
    addresses: [`10.0.${n >> 7}.${(n & 127) + 1}`],
    mode: n < servers ? 'server' : 'client',
  }));
  writeFileSync(join(place, `${name}.json`), JSON.stringify({ cluster: 'bench', hosts, recovery }));
  return servers;
}

function describeSize(name: string): string {
  const files = glob.sync('**', { cwd: join(place, name), absolute: true });
  const sum = (numbers: readonly number[]) => numbers.reduce((total, each) => total + each, 0);
  const scripts = files.filter((file) => file.endsWith('.sh'));
  const lines = sum(scripts.map((file) => readFileSync(file, 'latin1').split('\n').length - 1));
  const megabytes = sum(files.map((file) => statSync(file).size)) / 1e6;
  return `${files.length} files, ${lines.toLocaleString('en')} lines of bash, ${megabytes.toFixed(1)} MB`;
}

function printRow(name: string, { seconds, mebibytes }: Cost, rest = ''): void {
  const figures = `${seconds.toFixed(2).padStart(7)} s ${mebibytes.toFixed(0).padStart(5)} MiB`;
  console.log(`  ${name.padEnd(14)}${figures}  ${rest}`);
}

async function measureCluster(clients: number): Promise<void> {
  console.log(`\n${writeInventory('a', clients)} servers, ${clients} client hosts`);
  const compiled = await measure(() => compile(cli, 'a'));
  printRow('compile', compiled, describeSize('a'));
  writeInventory('b', clients, { deadlines: { stop: 90 } });
  const { against } = values;
  if (against !== undefined) {
    const other = await measure(() => compile(against, 'b'));
    const ratio = (compiled.seconds / other.seconds).toFixed(2);
    printRow('other compile', other, `${describeSize('b')}; ours takes ${ratio} of its time`);
    return;
  }
  await compile(cli, 'b');
  const pack = () => {
    remove('a-packed');
    return run(cli, ['pack', 'a']);
  };
  printRow('pack', await measure(pack), describeSize('a-packed').replace(' 0 lines of bash,', ''));
  printRow('verify', await measure(() => run(cli, ['verify', 'a'])));
  printRow('review', await measure(() => run(cli, ['review', 'a'])));
  printRow('diff', await measure(() => run(cli, ['diff', 'a', 'b'])));
  printRow('start a drill', await measure(() => run(cli, ['drill', 'a', '--play'], 'triage.sh')));
}

try {
  execFileSync('npm', ['run', '--silent', 'build'], { cwd: home });
  console.log(
    `Node ${process.version}, ${availableParallelism()} processors, median of ${values.rounds}`,
  );
  for (const clients of positionals.length > 0 ? positionals : [0, 6, 105, 995])
    await measureCluster(Number(clients));
} finally {
  rmSync(place, { recursive: true });
}
