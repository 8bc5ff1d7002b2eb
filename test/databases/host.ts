// Runs emitted scripts as host-1 of the recorded cluster, on a clock that only advances when they sleep.

import { once } from 'node:events';
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished } from 'vitest';
import { $ } from 'zx';
import { findShellError } from '../../compiler/drill/shell-errors.ts';
import { createScriptEmitter, type EmittedFile } from '../../compiler/emit/scripts/script.ts';
import { loadTemplates } from '../../compiler/emit/templates.ts';
import { parseInventory } from '../../compiler/inventory/parse.ts';
import { buildPlan } from '../../compiler/plan/build.ts';
import { findUndeclaredChanges } from '../changes/drift.ts';
import { createCluster, readRecording, respond } from './cluster.ts';

const quickJq = 'test/scripts/quick-jq.sh';
await $`bash ${quickJq}`;

const templates = loadTemplates();
const recordedDataDirectory = '/data/pgedge/control-plane';

/** What the inventory says, besides the hosts. */
interface Site {
  readonly orchestrator: 'swarm' | 'systemd';
  readonly repairRows?: boolean;
}

/** Tests name a script by its role, followed by its target if it has one, as in `remove-host-3`. */
function parseName(name: string) {
  const [, role = '', target] = /^(.*?)(?:-(host-\d))?$/u.exec(name) ?? [];
  return { role, options: target === undefined ? [] : ['--target', target] };
}

function emitScript({ orchestrator, ...settings }: Site, role: string): EmittedFile {
  const hosts = [1, 2, 3].map((n) => ({
    id: `host-${n}`,
    addresses: [`192.0.2.${n}`],
    dataDirectory: recordedDataDirectory,
    mode: 'server',
    state: n === 1 ? 'alive' : 'returning',
  }));
  const parsed = parseInventory(
    JSON.stringify({
      cluster: 'acme',
      orchestrator,
      hosts,
      recovery: { deadlines: { fresh: 20 }, ...settings },
    }),
    'inventory.json',
  );
  if (!parsed.ok) throw new Error(`invalid inventory: ${JSON.stringify(parsed)}`);
  const plan = buildPlan(parsed.inventory);
  const script = plan.scripts.find((each) => each.role === role);
  if (script === undefined) throw new Error(`the plan has no script ${role}`);
  return createScriptEmitter(plan, templates).emit(script);
}

const emittedScripts = new Map<string, EmittedFile>();

function getScript(site: Site, name: string): EmittedFile {
  const { role } = parseName(name);
  const key = JSON.stringify([site, role]);
  const script = emittedScripts.get(key) ?? emitScript(site, role);
  emittedScripts.set(key, script);
  return script;
}

const fakeClock = `
get_uptime() { echo "$(<"\${DATA_DIR}/clock")"; }
sleep() {
  local draft="\${DATA_DIR}/clock.\${BASHPID}"
  echo "$(($(get_uptime) + (\${1%.*} == 5 ? 5 : 60)))" >"\${draft}" && mv -- "\${draft}" "\${DATA_DIR}/clock"
}
`;

/** Replaces the checks of the machine, which test/hazards covers. */
const machineChecks = `
require_host_and_etcd_credentials() { :; }
etcd_http_request() { false; }
find_local_host() { echo host-1; }
require_restored_cluster() { RUN_DIR=plan-recovery/run RECOVERY_ID=run.1 ETCDCTL_ENDPOINTS="\${RECOVERY_ETCD:-}"; }
`;

export async function startHost(orchestrator: Site['orchestrator'] = 'swarm') {
  let site: Site = { orchestrator };
  const cluster = createCluster();
  const directory = mkdtempSync(join(tmpdir(), 'databases-'));
  const requests: string[] = [];
  const listener: RequestListener = async (request, response) => {
    const url = `http://${request.headers.host}${request.url}`;
    if (request.url !== '/tool') requests.push(`curl -X ${request.method} ${url}`);
    const [status, body] = await respond(
      cluster,
      request.method ?? '',
      request.url ?? '',
      await text(request),
    );
    if (status === 0) response.destroy();
    else response.writeHead(status).end(typeof body === 'string' ? body : JSON.stringify(body));
  };
  const api = createServer(listener).listen(0, '127.0.0.1');
  const socket = createServer(listener).listen(join(directory, 'socket'));
  onTestFinished(() => {
    api.close();
    socket.close();
    rmSync(directory, { recursive: true });
  });
  await once(api, 'listening');
  const { port } = api.address() as AddressInfo;

  const read = (path: string): string => readFileSync(join(directory, path), 'utf8');
  function write(path: string, content = ''): void {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), content);
  }
  function recordStep(step: string, time = Math.floor(Date.now() / 1000)): void {
    mkdirSync(join(directory, 'plan-recovery/run'), { recursive: true });
    appendFileSync(join(directory, 'plan-recovery/run/steps'), `${step} ${time}\n`);
  }
  write('clock', '0');
  write('port', String(port));
  recordStep('started');
  write('instances/db1-n1-689qacsi/data/PG_VERSION');
  mkdirSync(join(directory, 'bin'));
  for (const tool of ['etcdctl', 'docker', 'psql', 'pg_dump']) {
    symlinkSync(resolve('test/databases/tool.sh'), join(directory, 'bin', tool));
  }
  await $`bash ${quickJq} ${directory}/lib ${directory}/bin/jq`;
  const resources = JSON.stringify(readRecording('resource-state'));
  cluster.etcd.set('/resource_state/db1', resources.replaceAll(recordedDataDirectory, directory));

  /** Puts a script into its place in the bundle, adapted to this host. */
  function install(name: string, functions: string) {
    const { path, text } = getScript(site, name);
    const script = text
      .replaceAll('192.0.2.', '127.0.0.')
      .replaceAll(/\b(3000|2379|2380)\b/gu, String(port))
      .replaceAll(recordedDataDirectory, directory)
      .replaceAll('/etc/systemd/system', join(directory, 'units'))
      .replaceAll('/var/run/docker.sock', join(directory, 'socket'))
      .replace(
        /^main "\$@"$/mu,
        (main) => `PATH="${directory}/bin:$PATH"${machineChecks}${functions}\n${main}`,
      );
    write(`bundle/${path}`, script);
    return { file: join(directory, 'bundle', path), script };
  }

  /**
   * The script gets a process group, as it does in a terminal, so that `interrupt` is like Ctrl-C.
   * With something `typed`, it also gets the terminal.
   */
  function launch(name: string, functions: string, args: readonly string[], typed = '') {
    // A real Postgres takes real time.
    install('promote', fakeClock);
    const repair = install('repair', cluster.forwardQuery === null ? fakeClock : '');
    const { file, script } =
      name === 'repair' && functions === '' ? repair : install(name, fakeClock + functions);
    const earlierCommands = cluster.commands.length;
    const command = ['bash', file, ...parseName(name).options, ...args];
    const argv = typed === '' ? command : ['script', '-qec', command.join(' '), '/dev/null'];
    const running = $({ nothrow: true, quiet: true, input: typed, detached: true })`${argv}`;
    const result = Promise.resolve(running).then(({ exitCode, stdout, stderr }) => {
      expect(stdout + stderr + cluster.commands.join()).not.toMatch(/secret-\d/u);
      expect(findShellError(stdout + stderr), stdout + stderr).toBeUndefined();
      const calls = [...requests.splice(0), ...cluster.commands.slice(earlierCommands)];
      const argvs = calls.map((call) => call.split(' '));
      const started = script.includes('run_repair_script') ? repair.script : undefined;
      expect(findUndeclaredChanges(script, argvs, started)).toEqual([]);
      return { status: exitCode, output: stdout + stderr, stdout };
    });
    const getPid = () => Number(running.pid);
    let screen = '';
    running.stdout.on('data', (chunk) => {
      screen += chunk;
    });
    const untilPrinted = (part: string) =>
      expect.poll(() => screen, { timeout: 300_000 }).toContain(part);
    return { result, getPid, untilPrinted, interrupt: () => process.kill(-getPid(), 'SIGINT') };
  }

  return {
    cluster,
    port,
    read,
    write,
    recordStep,
    /** A script writes its log to disk only once its preflight checks have passed. */
    hasPassedPreflight: () => existsSync(join(directory, 'plan-recovery/log')),
    loseInstanceData: () => rmSync(join(directory, 'instances'), { recursive: true }),
    directory,
    /** The installed jq may be 1.6, which is slow to start but must work too. */
    useInstalledJq: () => rmSync(join(directory, 'bin/jq'), { force: true }),
    /** Runs a whole script, such as `remove-host-3`. */
    run: (name: string, ...args: readonly string[]) => launch(name, '', args).result,
    launch: (name: string, ...args: readonly string[]) => launch(name, '', args),
    forbidRepairs() {
      site = { ...site, repairRows: false };
    },
    /** Runs one function of a script. */
    call(name: string, functionName: string, typed = '') {
      const preflight = 'preflight() { require_restored_cluster; }';
      return name === 'check'
        ? launch(
            name,
            `${preflight}; make_and_show_restore_plan() { ${functionName}; exit 0; }`,
            [],
          ).result
        : launch(name, `${preflight}; apply() { ${functionName}; }`, ['--apply'], typed).result;
    },
  };
}

/** Matches the result of a script by its exit status and parts of its output. */
export function expectExit(
  result: { readonly status: number | null; readonly output: string },
  status: number,
  ...parts: readonly (string | RegExp)[]
): void {
  expect(result.status, result.output).toBe(status);
  for (const part of parts) expect(result.output, result.output).toMatch(part);
}
