import { readdirSync, readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { hasErrors } from '../../../compiler/diagnostics/diagnostic.ts';
import { formatDiagnostics } from '../../../compiler/diagnostics/format.ts';
import { type ParseResult, parseInventory } from '../../../compiler/inventory/parse.ts';
import type { Inventory } from '../../../compiler/inventory/schema.ts';
import { fc } from '../../tools/property.ts';

const valid = new URL('../../fixtures/valid/', import.meta.url);

function read(name: string): string {
  return readFileSync(new URL(name, valid), 'utf8');
}

function accepted(parsed: ParseResult): Inventory {
  if (!parsed.ok) throw new Error(formatDiagnostics(parsed.diagnostics, { colour: false }));
  return parsed.inventory;
}

/** Findings as `line:column CODE`. */
function found(text: string, lost: readonly string[] = []): readonly string[] {
  return parseInventory(text, 'inventory.json', lost).diagnostics.map(
    ({ line, column, code }) => `${line}:${column} ${code}`,
  );
}

describe('valid inventories', () => {
  test.each(readdirSync(valid))('%s is accepted without diagnostics', (name) => {
    const parsed = parseInventory(read(name), name);
    expect(accepted(parsed).cluster).not.toBe('');
    expect(parsed.diagnostics.filter(({ severity }) => severity !== 'note')).toEqual([]);
  });

  test('defaults are filled in', () => {
    expect(accepted(parseInventory(read('minimal.json'), 'minimal.json'))).toEqual({
      cluster: 'lab',
      notes: null,
      orchestrator: 'swarm',
      systemd: {
        unit: 'pgedge-control-plane.service',
        configFile: '/etc/pgedge-control-plane/config.json',
      },
      swarm: {
        stack: 'control-plane',
        stackFile: null,
        dockerSocket: '/var/run/docker.sock',
      },
      api: { scheme: 'http' },
      before: {
        hour: 3,
        keep: 14,
        share: 10,
        rsync: null,
        rclone: null,
        schedule: 'daily',
        proxy: null,
        recipients: [],
        files: [],
      },
      hosts: [1, 2, 3].map((n) => ({
        id: `host-${n}`,
        addresses: [`10.0.0.${n}`],
        mode: 'server',
        dataDirectory: '/data/pgedge/control-plane',
        ports: { api: 3000, etcdClient: 2379, etcdPeer: 2380 },
        service: `control-plane_host-${n}`,
        machineId: null,
        state: null,
        notes: null,
      })),
      recovery: {
        host: null,
        snapshot: { source: 'freshest', path: null, sha256: null },
        revisionBump: 1_000_000_000,
        rewriteMembership: 'loopback',
        tokenWindow: 12,
        rejoin: 'evidence',
        restart: 'rolling',
        owner: 'reference',
        deadlines: { stop: 60, swarm: 120, etcd: 60, api: 180, fresh: 90, task: 600, join: 600 },
        tools: { directory: null },
      },
    });
  });

  test('given values are kept, hosts are sorted, and hosts without a state are alive', () => {
    const inventory = accepted(parseInventory(read('everything.json'), 'everything.json'));
    expect(inventory.hosts.map(({ id, state }) => [id, state])).toEqual([
      ['host-1', 'returning'],
      ['host-2', 'alive'],
      ['host-3', 'replaced'],
      ['host-4', 'alive'],
      ['host-10', 'alive'],
    ]);
    expect(inventory.hosts[1]).toEqual({
      id: 'host-2',
      addresses: ['2001:db8::2', 'host-2.example.com'],
      mode: 'server',
      dataDirectory: "/srv/pg edge/o'brien",
      ports: { api: 3100, etcdClient: 12379, etcdPeer: 12380 },
      service: 'cp_two',
      machineId: '4d2f6a1c9b8e4f0fa7c35b6d2e1f0a9b',
      state: 'alive',
      notes: 'old disk',
    });
    expect(inventory.hosts[0]?.service).toBe('cp_host-1');
    expect(inventory.recovery).toMatchObject({
      revisionBump: null,
      owner: { user: 'root', group: '0' },
      tools: { directory: '/opt/etcd-3.6' },
    });
    expect(inventory.api.scheme).toBe('https');
    expect(inventory.notes).toBe('Two rooms.\nRoom 2 lost power.');
    expect(JSON.parse(JSON.stringify(inventory))).toEqual(inventory);
  });

  test('--lost declares a loss, but keeps a more specific state', () => {
    const states = (text: string, lost: readonly string[]) =>
      accepted(parseInventory(text, 'x', lost)).hosts.map(({ state }) => state);
    expect(states(read('minimal.json'), ['host-3', 'host-2'])).toEqual(['alive', 'lost', 'lost']);
    expect(states(read('four-servers-two-lost.json'), ['host-2', 'host-3'])).toEqual([
      'alive',
      'lost',
      'returning',
      'gone',
    ]);
  });

  test('"retired" and its former name "gone" are the same state', () => {
    const text = read('four-servers-two-lost.json');
    const hosts = (source: string) => accepted(parseInventory(source, 'x')).hosts;
    expect(text).toContain('"gone"');
    expect(hosts(text.replace('"gone"', '"retired"'))).toEqual(hosts(text));
  });

  test('source positions remain available after parsing', () => {
    const parsed = parseInventory(read('minimal.json'), 'minimal.json');
    if (!parsed.ok) throw new Error('refused');
    const span = (line: number, column: number, endColumn: number) => ({
      ...{ line, column, end: { line, column: endColumn } },
    });
    expect(parsed.locate(['hosts', 1, 'id'])).toEqual(span(5, 12, 20));
    // What is left out: the first character of what would hold it.
    expect(parsed.locate(['hosts', 1, 'ports', 'api'])).toEqual(span(5, 5, 6));
    expect(parsed.locate([])).toMatchObject({ line: 1, column: 1 });
  });
});

describe('syntax', () => {
  test.each([
    ['', ['null:null INV001']],
    ['  \n ', ['null:null INV001']],
    ['// nothing\n', ['null:null INV001']],
    ['\ufeff{}', ['1:1 INV001']],
    ['{"cluster": "lab"', ['1:18 INV001']],
    ['{\n"cluster": lab,\n"hosts" []\n}', ['2:12 INV001', '3:9 INV001']],
    ['{"cluster": "l\tb"}', ['1:15 INV001']],
    ['{} {}', ['1:4 INV001']],
    ['{"a": 1 /* never ends', ['1:9 INV001']],
    ['[]', ['1:1 INV006']],
    ['null', ['1:1 INV006']],
    ['"{}"', ['1:1 INV006']],
    ['{}', ['1:1 INV005', '1:1 INV005']],
    ['[[,]', ['1:3 INV001']],
    ['['.repeat(100_000), ['1:33 INV014']],
    ['{"a":'.repeat(100_000), ['1:161 INV014']],
    ['{"cluster": 1, // one\r\n/* two */ "hosts": "x",}', ['1:13 INV006', '2:20 INV006']],
  ])('%#: %.30j', (text, want) => {
    expect(found(text)).toEqual(want);
  });

  test('every kind of line ending counts as one line', () => {
    for (const end of ['\n', '\r\n', '\r']) {
      expect(found(`{${end}"cluster": 7,${end}"hosts": 8${end}}`)).toEqual([
        '2:12 INV006',
        '3:10 INV006',
      ]);
    }
  });
});

test('syntax, field and cross-field problems are reported together', () => {
  const text = `{
  "cluster": "Lab",
  "hosts": [
    {"id": "host-1", "addresses": ["10.0.0.1"], "mode": "server", "color": "red"},
    {"id": "host-1", "addresses": ["10.0.0.2"], "mode": "server", "ports": {"api": "3000"}},
    {"id": "host-3", "addresses": ["10.0.0.1"], "mode": "server", "mode": "client"},
  ],
  "recovery": {"host": "host-3", "tokenWindow": -1, "snapshot": {"source": "raw"}}
}`;
  expect(found(text)).toEqual([
    '2:14 INV008',
    '3:12 INV054',
    '4:67 INV004',
    '5:12 INV020',
    '6:36 INV021',
    '6:67 INV003',
    '8:24 INV031',
    '8:49 INV012',
    '8:76 INV037',
  ]);
});

describe('an invalid value causes no follow-up errors', () => {
  test('quorum is not assessed if a state is invalid', () => {
    const text = read('minimal.json').replace(
      '"mode": "server"}',
      '"mode": "server", "state": "up"}',
    );
    expect(found(text)).toEqual(['4:76 INV007']);
  });

  test('the recovery host is not reported as unknown while a host id is invalid', () => {
    const text = read('minimal.json')
      .replace('"host-2"', '"Host-2"')
      .replace('"lab",', '"lab", "recovery": {"host": "host-2"},');
    expect(found(text)).toEqual(['5:12 INV008']);
  });
});

describe('keys of Object.prototype', () => {
  test.each(['__proto__', 'constructor', 'toString', 'hasOwnProperty'])('%s is unknown', (key) => {
    const text = read('minimal.json').replace('"cluster"', `"${key}": {"x": 1}, "cluster"`);
    expect(found(text)).toEqual(['2:3 INV004']);
  });
});

test.each(['"server"', '"mode"'])('long values are truncated: %s', (word) => {
  const text = read('minimal.json').replace(word, `"${'x'.repeat(200)}"`);
  const { diagnostics } = parseInventory(text, 'x');
  expect(diagnostics.length).toBeGreaterThan(0);
  for (const { what } of diagnostics) expect(what.length).toBeLessThan(100);
});

describe('properties', () => {
  const json = fc.json({ maxDepth: 6 });
  const broken = fc.oneof(
    fc.string({ unit: 'binary' }),
    fc.string({ unit: fc.constantFrom(...'{}[],:"\\/*1e-. \n\u2028', 'null') }),
    fc.tuple(json, fc.nat(), fc.string({ maxLength: 2 })).map(([text, at, extra]) => {
      const i = at % (text.length + 1);
      return text.slice(0, i) + extra + text.slice(i + 1);
    }),
  );

  test('any text gives an inventory or at least one error', async () => {
    await fc.assert(
      fc.property(fc.oneof(json, broken), (text) => {
        const parsed = parseInventory(text, 'x');
        expect(parsed.ok).toBe(!hasErrors(parsed.diagnostics));
        for (const { line, column, what, why, remedy } of parsed.diagnostics) {
          expect([line, column]).not.toContain(0);
          expect([what, why, remedy].every((each) => each !== '')).toBe(true);
        }
      }),
      { numRuns: 2000 },
    );
  });

  test('rejects what JSON.parse rejects, except for comments and trailing commas', async () => {
    await fc.assert(
      fc.property(fc.oneof(json, broken), (text) => {
        const codes = parseInventory(text, 'x').diagnostics.map(({ code }) => code);
        const refused = codes.some((code) => ['INV001', 'INV014'].includes(code));
        if (isJson(text) || !/[/,]/u.test(text)) expect(refused).toBe(!isJson(text));
      }),
      { numRuns: 4000 },
    );
  });

  test('inventories with any one value replaced never throw', async () => {
    const text = JSON.parse(read('everything.json'));
    const paths = leaves(text, []);
    await fc.assert(
      fc.property(fc.constantFrom(...paths), fc.jsonValue(), (path, value) => {
        const parsed = parseInventory(JSON.stringify(replace(text, path, value)), 'x');
        expect(parsed.ok).toBe(!hasErrors(parsed.diagnostics));
      }),
      { numRuns: 2000 },
    );
  });

  test('the order of the hosts in the text does not matter', async () => {
    const text = JSON.parse(read('everything.json'));
    const want = accepted(parseInventory(JSON.stringify(text), 'x'));
    const order = fc.shuffledSubarray(text.hosts, { minLength: text.hosts.length });
    await fc.assert(
      fc.property(order, (hosts) => {
        expect(accepted(parseInventory(JSON.stringify({ ...text, hosts }), 'x'))).toEqual(want);
      }),
    );
  });

  function isJson(text: string): boolean {
    try {
      JSON.parse(text);
      return true;
    } catch {
      return false;
    }
  }

  type Path = readonly (string | number)[];

  function leaves(value: unknown, path: Path): readonly Path[] {
    if (typeof value !== 'object' || value === null) return [path];
    const entries = Array.isArray(value) ? [...value.entries()] : Object.entries(value);
    return [path, ...entries.flatMap(([key, inner]) => leaves(inner, [...path, key]))];
  }

  function replace(root: unknown, [step, ...rest]: Path, value: unknown): unknown {
    if (step === undefined) return value;
    if (Array.isArray(root))
      return root.map((each, i) => (i === step ? replace(each, rest, value) : each));
    const object: Record<string, unknown> = { ...Object(root) };
    return { ...object, [step]: replace(object[step], rest, value) };
  }
});

describe('a thousand hosts', () => {
  const hosts = Array.from({ length: 1000 }, (_, i) => ({
    id: `host-${i + 1}`,
    addresses: [`10.1.${Math.floor(i / 250)}.${(i % 250) + 1}`],
    mode: i < 5 ? 'server' : 'client',
  }));
  const within = (milliseconds: number, run: () => void) => {
    const start = performance.now();
    run();
    expect(performance.now() - start).toBeLessThan(milliseconds);
  };

  test('are read quickly', () => {
    const text = JSON.stringify({ cluster: 'lab', hosts }, null, 2);
    within(1500, () => {
      expect(accepted(parseInventory(text, 'x')).hosts).toHaveLength(1000);
    });
  });

  test('are the limit', () => {
    const more = [...hosts, { id: 'more', addresses: ['10.2.0.1'], mode: 'client' }];
    expect(parseInventory(JSON.stringify({ cluster: 'lab', hosts: more }), 'x')).toMatchObject({
      ok: false,
      diagnostics: [{ code: 'INV066', what: 'there are 1001 hosts, and the limit is 1000' }],
    });
  });

  test('are rejected quickly, each with its own errors', () => {
    const wrong = hosts.map((host) => ({ ...host, mode: 'klient', dataDir: '/x', id: 'host-1' }));
    const text = JSON.stringify({ cluster: 'lab', hosts: wrong }, null, 2);
    within(3000, () => {
      expect(parseInventory(text, 'x').diagnostics).toHaveLength(2999);
    });
  });

  test('on one machine are compared quickly', () => {
    const together = hosts.map((host, i) => ({
      ...host,
      addresses: ['10.0.0.1'],
      ports: { api: 3000 + 3 * i, etcdClient: 3001 + 3 * i, etcdPeer: 3002 + 3 * i },
      dataDirectory: `/data/${host.id}`,
    }));
    const text = JSON.stringify({ cluster: 'lab', hosts: together }, null, 2);
    within(3000, () => {
      expect(new Set(parseInventory(text, 'x').diagnostics.map(({ code }) => code))).toEqual(
        new Set(['INV023']),
      );
    });
  });
});

describe('files as people save them', () => {
  const hosts = [1, 2, 3].map((n) => ({
    id: `host-${n}`,
    addresses: [`10.0.0.${n}`],
    mode: 'server',
  }));
  const withNotes = (notes: string) => {
    const text = JSON.stringify({
      cluster: 'lab',
      notes,
      hosts,
      recovery: { host: 'host-1', because: notes },
    });
    const { notes: read, recovery } = accepted(parseInventory(text, 'x'));
    return [read, recovery.because];
  };

  test.each([
    ['Persian, with a non-joiner', 'برق رفت؛ نمی\u200cشود', 'برق رفت؛ نمیشود'],
    ['an emoji with a joiner', '👩\u200d🚒 called', '👩🚒 called'],
    ['a soft hyphen', 'Strom\u00adausfall', 'Stromausfall'],
    ['a no-break space and a tab', 'room\u00a02\tleft', 'room 2 left'],
    ['line ends of Windows', 'one\r\ntwo', 'one two'],
  ])('notes with %s stay as they are', (_, notes, because) => {
    expect(withNotes(notes)).toEqual([notes.replace('\r\n', '\n'), because]);
  });

  test('control characters are escaped, and notes may be long', () => {
    expect(withNotes('\u001b[2J\u0085\ud800')[0]).toBe('\\u{1b}[2J\\u{85}\\u{d800}');
    expect(withNotes('x'.repeat(5000))[0]).toHaveLength(5000);
  });

  test('quoted numbers, comments and a trailing comma', () => {
    const text = JSON.stringify({ cluster: 'lab', hosts, recovery: { tokenWindow: '30' } })
      .replace('"mode"', '"ports": {"api": "3100"}, // was 3000\n"mode"')
      .replace('}]', '},]');
    const { recovery, hosts: read } = accepted(parseInventory(text, 'x'));
    expect([recovery.tokenWindow, read[0]?.ports.api]).toEqual([30, 3100]);
  });

  test.each([
    ['', 'the file is empty'],
    ['\n', 'the file is empty'],
    ['// later', 'the file has only comments'],
    ['[]', 'the inventory must be an object in braces, not a list'],
  ])('%j: the message names the cause and how to start', (text, what) => {
    const [first] = parseInventory(text, 'x').diagnostics;
    expect(first?.what).toBe(what);
    expect(first?.remedy).toContain('plan init --example');
  });
});

test('a pasted Markdown code fence is named as the cause', () => {
  const { diagnostics } = parseInventory('```json\n{}\n```\n', 'pasted.json');
  expect(diagnostics[0]).toMatchObject({ line: 1, what: 'not JSON: a Markdown code fence' });
});
