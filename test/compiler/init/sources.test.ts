// Builds inventories from recorded API responses and stack files.

import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import type { Facts } from '../../../compiler/init/facts.ts';
import { readHostFacts } from '../../../compiler/init/hosts.ts';
import { buildInventory } from '../../../compiler/init/merge.ts';
import { checkSameCluster } from '../../../compiler/init/same-cluster.ts';
import { readStackFacts } from '../../../compiler/init/stack.ts';
import { parseInventory } from '../../../compiler/inventory/parse.ts';
import { isAboutPlaceholder } from '../../../compiler/inventory/unanswered.ts';
import { unwrap } from '../../tools/unwrap.ts';

interface Exchange {
  readonly path: string;
  readonly status?: number;
  readonly body: unknown;
}

/** The last list of hosts that a real Control Plane returned. */
function recorded(version: string): unknown {
  const file = new URL(`../../fixtures/recordings/${version}.json`, import.meta.url);
  const all: readonly Exchange[] = JSON.parse(readFileSync(file, 'utf8'));
  return all.filter(({ path, status }) => path === '/v1/hosts' && status === 200).at(-1)?.body;
}

function hosts(value: unknown, source = 'hosts.json'): Facts {
  return unwrap(readHostFacts(value, source)).facts;
}

function stack(text: string, source = 'stack.yaml'): Facts {
  return unwrap(readStackFacts(text, source)).facts;
}

const swarmQuestions = ['swarm.stack', 'swarm.stackFile'];
const backupQuestions = ['before.rsync', 'before.rclone', 'before.recipients[0]'];

const given = { cluster: 'acme', writtenBy: 'plan init 0' };

/** The inventory of these facts, and its open questions as `field: how to answer`. */
function merged(...sources: readonly Facts[]) {
  const value = buildInventory(sources, given);
  const { diagnostics } = parseInventory(JSON.stringify(value), 'i.json');
  const questions = diagnostics
    .filter(isAboutPlaceholder)
    .map(({ what, remedy }) => `${what.replace(/ is not .*/u, '')}: ${remedy}`);
  return { value: JSON.parse(JSON.stringify(value)), questions, diagnostics };
}

describe('GET /v1/hosts', () => {
  test('before 0.7: an IPv4 address and no mode', () => {
    const { value, questions } = merged(hosts(recorded('0.6.2')));
    expect(value.hosts[0]).toMatchObject({
      id: 'host-1',
      addresses: ['10.78.0.1'],
      dataDirectory: '/data/cp',
    });
    expect(questions).toContain(
      'hosts[0].mode: Answer it: on the host: ls -d /data/cp/etcd/member (server if it exists, otherwise client)',
    );
    expect(questions).toContain(
      'hosts[1].ports.etcdPeer: Answer it: on the host: docker inspect CONTAINER (PGEDGE_ETCD_SERVER__PEER_PORT in Env, or etcd_server.peer_port in its config file; default 2380)',
    );
    expect(questions.filter((each) => each.startsWith('swarm.stack:'))).toEqual([
      expect.stringContaining('docker ps --all'),
    ]);
    // A Swarm without a leader refuses these.
    expect(questions.join('\n')).not.toMatch(/docker (?:service|node|stack)/u);
  });

  test.each(['0.8.1', '0.9.0-databases', '0.10'])(
    'since 0.7 (%s): the mode is known',
    (version) => {
      const { value, questions } = merged(hosts(recorded(version)));
      for (const host of value.hosts) {
        expect(['server', 'client']).toContain(host.mode);
        expect(host.addresses[0]).toMatch(/^10\./u);
      }
      // What the API does not know: stack, scheme, backups and ports. A client host has no etcd.
      const open = value.hosts.map(({ mode }: { mode: string }) => (mode === 'server' ? 3 : 1));
      expect(questions).toHaveLength(6 + open.reduce((a: number, b: number) => a + b));
    },
  );

  test('lists peer addresses first, without duplicates, and notes an unusual state', () => {
    const { value } = merged(
      hosts({
        hosts: [
          {
            id: 'b-10',
            data_dir: '/d/e',
            etcd_mode: 'client',
            peer_addresses: ['10.0.0.1', 'b.example'],
            client_addresses: ['192.0.2.1', '10.0.0.1'],
            status: { state: 'unreachable' },
          },
          { id: 'b-9', data_dir: '/d/e', etcd_mode: 'server', peer_addresses: ['10.0.0.2'] },
        ],
      }),
    );
    expect(value.hosts.map(({ id }: { id: string }) => id)).toEqual(['b-9', 'b-10']);
    expect(value.hosts[1]).toMatchObject({
      addresses: ['10.0.0.1', 'b.example', '192.0.2.1'],
      notes: 'It was unreachable when this was written.',
    });
  });

  test('systemd is detected, and no hint mentions Docker', () => {
    const host = { id: 'h', orchestrator: 'systemd', peer_addresses: ['fd00::1'] };
    const { value, questions, diagnostics } = merged({ ...hosts([host]), scheme: 'https' });
    expect(value.orchestrator).toBe('systemd');
    expect(JSON.stringify(value)).not.toMatch(/docker|swarm|container/iu);
    expect(questions.join('\n')).toContain('config.json (etcd_server.peer_port, unless');
    expect(diagnostics.filter((each) => !isAboutPlaceholder(each))).toEqual([]);
    expect(merged(hosts([host]), stack(stackText())).questions[0]).toMatch(/^orchestrator: /u);
  });

  test('reads the bare list of old versions, and asks about an unknown mode', () => {
    const { questions } = merged(hosts([{ id: 'h', data_dir: '/d/e', etcd_mode: 'observer' }]));
    expect(questions.join('\n')).toMatch(/hosts\[0\]\.addresses\[0\]: .*on the host: hostname -I/u);
    expect(questions.join('\n')).toMatch(/hosts\[0\]\.mode: .*ls -d/u);
  });

  test.each<readonly [string, unknown, RegExp]>([
    ['an error', { name: 'server_error', message: 'x' }, /not the list of hosts/u],
    ['no host', { hosts: [] }, /not the list of hosts/u],
    ['something else', { hosts: 'x' }, /not the list of hosts/u],
    ['null', null, /not the list of hosts/u],
    ['an unknown orchestrator', [{ id: 'h', orchestrator: 'nomad' }], /use nomad/u],
    [
      'mixed orchestrators',
      [{ id: 'a' }, { id: 'b', orchestrator: 'systemd' }],
      /use swarm and systemd/u,
    ],
  ])('refused: %s', (_, value, want) => {
    expect(readHostFacts(value, 'f')).toEqual({ ok: false, reason: expect.stringMatching(want) });
  });
});

/** A stack file as the product's documentation shows it, with these lines in its environment. */
function stackText(...environment: readonly string[]): string {
  return `services:
  host-1:
    image: ghcr.io/pgedge/control-plane:v0.9.0
    command: run
    environment:
      - PGEDGE_HOST_ID=host-1
      - PGEDGE_DATA_DIR=/data/cp
${environment.map((line) => `      - ${line}\n`).join('')}    volumes:
      - /srv/cp:/data/cp
      - /run/docker.sock:/var/run/docker.sock
      - /opt/tls:/tls:ro
    networks:
      - host
    deploy:
      placement:
        constraints:
          - node.id==vzou89zyd4n3xz6p6jvoohqxx
  web:
    image: nginx
networks:
  host:
    name: host
    external: true
`;
}

/** Ten levels, each with nine aliases of the previous one. */
function nestAliases(wrap: (list: string) => string): string {
  const levels = Array.from({ length: 10 }, (_, level) => {
    const list = `[${Array(9).fill(`*a${level}`).join(', ')}]`;
    return `x${level + 1}: &a${level + 1} ${wrap(list)}`;
  });
  return ['x0: &a0 {k: v}', ...levels].join('\n');
}

describe('a stack file', () => {
  test('reads every setting', () => {
    const { value, questions } = merged(
      stack(
        stackText(
          'PGEDGE_PEER_ADDRESSES=10.0.0.1, h.example',
          'PGEDGE_CLIENT_ADDRESSES=192.0.2.1',
          'PGEDGE_HTTP__PORT=3100',
          'PGEDGE_ETCD_SERVER__CLIENT_PORT=12379',
          'PGEDGE_ETCD_SERVER__PEER_PORT=12380',
          'PGEDGE_ETCD_MODE=client',
          'PGEDGE_HTTP__CA_CERT=/tls/ca.crt',
          'PGEDGE_HTTP__CLIENT_CERT=/tls/client.crt',
          'PGEDGE_HTTP__CLIENT_KEY=/tls/client.key',
        ),
      ),
    );
    expect(value).toMatchObject({
      swarm: { dockerSocket: '/run/docker.sock' },
      api: {
        scheme: 'https',
        caCert: '/opt/tls/ca.crt',
        clientCert: '/opt/tls/client.crt',
        clientKey: '/opt/tls/client.key',
      },
      hosts: [
        {
          id: 'host-1',
          addresses: ['10.0.0.1', 'h.example', '192.0.2.1'],
          mode: 'client',
          dataDirectory: '/srv/cp',
          ports: { api: 3100, etcdClient: 12379, etcdPeer: 12380 },
        },
      ],
    });
    expect(questions.map((each) => each.split(':')[0])).toEqual([
      ...swarmQuestions,
      ...backupQuestions,
    ]);
  });

  test('uses the Control Plane defaults for everything except the address', () => {
    const { value, questions } = merged(stack(stackText()));
    expect(value.api).toEqual({ scheme: 'http' });
    expect(value.hosts[0]).toMatchObject({
      mode: 'server',
      ports: { api: 3000, etcdClient: 2379, etcdPeer: 2380 },
    });
    expect(questions.join('\n')).toContain(
      "or on a Swarm manager: docker info --format '{{json .Swarm.RemoteManagers}}' (Addr of vzou89zyd4n3xz6p6jvoohqxx)",
    );
  });

  test.each([
    // biome-ignore lint/suspicious/noTemplateCurlyInString: as in a stack file
    'PGEDGE_ETCD_MODE=${MODE}',
    'PGEDGE_ETCD_MODE=$MODE',
    // biome-ignore lint/suspicious/noTemplateCurlyInString: as in a stack file
    'PGEDGE_ETCD_MODE=${MODE:-server}',
    'PGEDGE_ETCD_MODE',
    'PGEDGE_ETCD_MODE={{.Node.Labels.mode}}',
    'PGEDGE_ETCD_MODE=observer',
  ])('asks about %s, which is interpolated elsewhere', (line) => {
    const { questions } = merged(stack(stackText(line)));
    expect(questions).toContain(
      'hosts[0].mode: Answer it: on the host: ls -d /srv/cp/etcd/member (server if it exists, otherwise client)',
    );
  });

  test.each([
    ['a configuration file', 'command: run --config-path /etc/cp.json'],
    ['an entrypoint', 'entrypoint: [/control-plane, run, --config, /cp.json]'],
    ['a short option', 'command: run -c/cp.json'],
    ['a shell', `entrypoint: sh -c '. /cp.env && exec /control-plane run'`],
    ['an environment file', 'env_file: cp.env'],
    ['a config of Swarm', 'configs: [cp]'],
  ])('assumes no defaults with settings from %s', (_, line) => {
    const { questions } = merged(stack(stackText().replace('command: run', line)));
    const open = questions.map((each) => each.split(':')[0]);
    expect(open).toEqual([
      ...swarmQuestions,
      ...['api.scheme', 'hosts[0].addresses[0]', 'hosts[0].mode'],
      ...['hosts[0].ports.api', 'hosts[0].ports.etcdClient', 'hosts[0].ports.etcdPeer'],
      ...backupQuestions,
    ]);
  });

  test.each([
    ['the image', 'image: ghcr.io/pgedge/control-plane:v0.9.0'],
    ['the image from a mirror', 'image: mirror.example:5000/pgedge-control-plane@sha256:00'],
    // biome-ignore lint/suspicious/noTemplateCurlyInString: as in a stack file
    ['the image of another host', 'image: ${IMAGE}'],
  ])('a service that has only %s is a host', (_, image) => {
    const text = stackText().replace(/image: ghcr.*/u, image);
    const other = `services:\n  host-2:\n    ${image}\n    env_file: [cp.env]\n`;
    const { value } = merged(stack(text.replace('services:\n', other)));
    expect(value.hosts).toHaveLength(2);
    expect(value.hosts[1].id).toMatch(/^\?\? .*PGEDGE_HOST_ID/u);
    expect(value.hosts[1].dataDirectory).toMatch(/^\?\? /u);
  });

  test.each([
    ['global', 'deploy: {mode: global}'],
    ['replicated', 'deploy: {replicas: 3}'],
  ])('one %s service for all hosts', (mode, deploy) => {
    const problems = readStackFacts(
      `services:\n  cp:\n    image: control-plane\n    ${deploy}\n`,
      'f',
    );
    expect(problems).toMatchObject({
      diagnostics: [{ what: `cp is one ${mode} service for all hosts` }],
    });
    const bound = deploy.replace('}', ", placement: {constraints: ['node.hostname == h-1']}}");
    const text = `services:\n  cp:\n    image: control-plane\n    ${bound}\n`;
    expect(stack(text).hosts).toHaveLength(1);
  });

  test('a thousand hosts that share anchors', () => {
    const hosts = Array.from(
      { length: 1000 },
      (_, n) => `  h-${n}:\n    <<: *cp\n    environment: {<<: *env, PGEDGE_HOST_ID: h-${n}}\n`,
    );
    const text = `x-env: &env {PGEDGE_DATA_DIR: /data/cp}
x-mounts: &mounts ['/data/cp:/data/cp']
x-cp: &cp {image: control-plane, volumes: *mounts}
services:\n${hosts.join('')}`;
    const facts = stack(text);
    expect(facts.hosts).toHaveLength(1000);
    expect(facts.hosts[999]).toMatchObject({ id: 'h-999', dataDirectory: '/data/cp' });
  });

  test('mappings, merge keys, long volumes, a service with another name; "name" is not read', () => {
    const { value, questions } = merged(
      stack(`name: pgedge
x-env: &env
  PGEDGE_DATA_DIR: /data/cp
  PGEDGE_IPV4_ADDRESS: 10.0.0.7
services:
  'cp one':
    environment:
      <<: *env
      PGEDGE_HOST_ID: h-7
      PGEDGE_HTTP__PORT: 3001
    volumes:
      - type: bind
        source: /data
        target: /data
`),
    );
    // "docker stack deploy" takes the name from its argument.
    expect(value.swarm.stack).toMatch(/^\?\? /u);
    expect(value.hosts[0]).toMatchObject({
      id: 'h-7',
      addresses: ['10.0.0.7'],
      dataDirectory: '/data/cp',
      ports: { api: 3001 },
    });
    expect(questions).toContain(
      'hosts[0].service: Answer it: on the host: docker ps --all (the name with _cp one in it, up to its first dot)',
    );
  });

  test.each<readonly [string, string, RegExp, number | null]>([
    ['broken', 'services:\n  a: [1\n', /^invalid YAML: /u, 3],
    ['a key twice', 'services: 1\nservices: 2\n', /^invalid YAML: /u, 2],
    ['no service', 'services:\n  web: {image: nginx}\n', /no Control Plane service found/u, null],
    ['not a mapping', '- 1\n', /no Control Plane service found/u, null],
    ['empty', '', /^the file is empty$/u, null],
    ['an undefined anchor', 'services:\n  a:\n    <<: *common\n', /&common is not defined/u, 3],
    ['an anchor after its alias', 'a: *b\nb: &b 1\n', /&b is not defined/u, 1],
    ['a circular merge', 'a: &a\n  <<: *a\n', /&a contains an alias to itself/u, 2],
    ['a merge of a scalar', 'a: &a 1\nb: {<<: *a}\n', /^invalid YAML: Merge/u, null],
    ['nested lists', nestAliases((list) => list), /aliases expand to more than/u, 6],
    ['nested merges', nestAliases((list) => `{<<: ${list}}`), /aliases expand to more than/u, 6],
  ])('refused: %s', (_, text, want, line) => {
    const problems = readStackFacts(text, 'f');
    if (problems.ok) throw new Error('it was accepted');
    expect(problems.diagnostics[0]?.what).toMatch(want);
    expect(problems.diagnostics[0]?.line).toBe(line);
  });
});

describe('paths as they were typed', () => {
  const withVolumes = (...volumes: readonly (readonly string[])[]) => {
    const services = volumes.map((list, index) => [
      `h-${index}`,
      { environment: [`PGEDGE_HOST_ID=h-${index}`, 'PGEDGE_DATA_DIR=/data//cp/'], volumes: list },
    ]);
    return merged(stack(JSON.stringify({ services: Object.fromEntries(services) }))).value;
  };

  test('the API and the stack file agree despite extra slashes', () => {
    const { value } = merged(hosts({ hosts: [{ id: 'h-0', data_dir: '/srv/cp/' }] }));
    expect(value.hosts[0].dataDirectory).toBe('/srv/cp');
    expect(withVolumes(['/srv/:/data/']).hosts[0].dataDirectory).toBe('/srv/cp');
  });

  test.each([
    ['agree', ['/run/a.sock', '/run//a.sock'], /^\/run\/a\.sock$/u],
    [
      'differ',
      ['/run/a.sock', '/run/b.sock'],
      /^\?\? h-0 mounts \/run\/a\.sock, h-1 mounts \/run\/b/u,
    ],
    ['use a variable', ['$SOCKET', '$SOCKET'], /^\?\? on a host: docker context/u],
  ])('the Docker sockets %s', (_, sockets, want) => {
    const { swarm } = withVolumes(...sockets.map((socket) => [`${socket}:/var/run/docker.sock`]));
    expect(swarm.dockerSocket).toMatch(want);
  });
});

describe('several sources', () => {
  const both = () =>
    [
      hosts({ hosts: [{ id: 'host-1', data_dir: '/srv/cp', ipv4_address: '10.0.0.1' }] }),
      stack(stackText()),
    ] as const;

  test('they complement each other', () => {
    const { value, questions } = merged(...both());
    expect(value.hosts[0]).toMatchObject({ addresses: ['10.0.0.1'], mode: 'server' });
    expect(value.api).toEqual({ scheme: 'http' });
    expect(value.notes).not.toContain('default');
    expect(questions.map((each) => each.split(':')[0])).toEqual([
      ...swarmQuestions,
      ...backupQuestions,
    ]);
  });

  test('if they disagree, a question names both', () => {
    const [api] = both();
    const { questions } = merged(api, stack(stackText().replace('/srv/cp', '/mnt/cp')));
    expect(questions).toContain(
      'hosts[0].dataDirectory: Answer it: hosts.json says "/srv/cp", stack.yaml says "/mnt/cp": which is right?',
    );
  });

  test('a service that has not joined is not part of the cluster', () => {
    const other = stackText().replaceAll('host-1', 'host-2');
    const { value } = merged(both()[0], stack(other));
    expect(value.hosts).toHaveLength(1);
    expect(value.notes).toContain('Not in the cluster: host-2 of stack.yaml.');
  });

  test.each([
    [{ id: 'host-1', addresses: ['10.0.9.1'] }, ['INIT007']],
    [{ id: 'host-2' }, ['INIT007']],
    [{ id: 'host-1', addresses: ['a.example.com', '10.0.0.1'] }, []],
    [{ id: 'host-1', addresses: ['a.example.com'] }, []],
    [{ id: 'host-1' }, []],
    [{}, []],
  ])('a stack whose only host is %j gives %j', (host, want) => {
    const other: Facts = { source: 'stack.yaml', authority: 'stack', hosts: [host] };
    expect(checkSameCluster([both()[0], other]).map(({ code }) => code)).toEqual(want);
  });

  test('a cluster id chosen by a user becomes the cluster name', () => {
    const [api] = both();
    const name = (clusterId: string) =>
      buildInventory([{ ...api, clusterId }], { ...given, cluster: null }).cluster;
    expect(name('production-eu')).toBe('production-eu');
    expect(name('ab33b3e4-ccbc-40ff-8996-261d7b4ae19a')).toMatch(/^\?\? choose a name/u);
    expect(name('Production EU')).toMatch(/^\?\? choose a name/u);
  });
});

test('names from a cluster cannot become commands', () => {
  const evil = '$(reboot)\u001b[2J';
  const { value } = merged(
    hosts({ hosts: [{ id: evil, data_dir: '/a;reboot', cohort: { member_id: '`x`' } }] }),
  );
  const [host] = value.hosts;
  expect(host.mode).toContain("ls -d '/a;reboot/etcd/member'");
  expect(host.addresses[0]).toContain("'`x`'");
});
