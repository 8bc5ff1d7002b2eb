// The inventory schema, from which its types, JSON Schema and reference page are derived.

import * as z from 'zod';
import { type Host, hostMode, hostState, retired, type ValueOf } from '../cluster/hosts.ts';
import type { Code } from '../diagnostics/codes.ts';
import { escapeControls } from '../text/characters.ts';
import { canonicalAddress, parseLegacyAddress } from './address.ts';
import { absolutePath, deepPath, fitsPathLimits, fitsSocketPathLimit, searchPath } from './path.ts';
import { isAgeRecipient, recipientPattern } from './recipient.ts';

/** A validated, read-only inventory. Defaults are filled in, and hosts are sorted with the servers first. */
export type Inventory = Pick<
  Text,
  'cluster' | 'notes' | 'orchestrator' | 'swarm' | 'systemd' | 'api' | 'before'
> & {
  readonly hosts: readonly Host[];
  /** The recovery settings. If the inventory file sets `revisionBump` to "none", it is null here. */
  readonly recovery: Omit<Text['recovery'], 'revisionBump' | 'because'> & {
    readonly revisionBump: number | null;
    /** Why the recovery host was chosen. Omitted when unset, so that the digests of older inventories stay the same. */
    readonly because?: string;
  };
};
type Text = ValueOf<typeof inventoryObject>;

const name = /^[a-z0-9]([a-z0-9-]{0,38}[a-z0-9])?$/u;
const hostId = /^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/u;
const swarmName = /^[A-Za-z0-9]([A-Za-z0-9_-]{0,61}[A-Za-z0-9])?$/u;
const unitName = /^[A-Za-z0-9][A-Za-z0-9_.@-]{0,246}\.service$/u;
const account = /^([a-z_][a-z0-9_-]{0,30}|[0-9]{1,10})$/u;
const hex32 = /^[0-9a-f]{32}$/u;
const hex64 = /^[0-9a-f]{64}$/u;
const addressLetters = /^[0-9A-Za-z.:-]{1,253}$/u;

/** Where each orchestrator's installation keeps its data unless configured otherwise. */
export const defaultDataDirectory = {
  swarm: '/data/pgedge/control-plane',
  systemd: '/var/lib/pgedge-control-plane',
} as const;

/**
 * Defaults that the parser does not write into the inventory. These settings were added in later releases, so writing
 * their defaults would change the digests of existing inventories.
 */
export const omittedDefaults = {
  recovery: { repairRows: true, acceptZoneLoss: [] as readonly string[] },
  before: { allowUnencrypted: false },
};

interface Field {
  readonly description: string;
  readonly examples: readonly unknown[];
}

/**
 * Defines a string field of the inventory.
 * - An invalid value is reported with the diagnostic code `code`.
 * - The argument `rule` completes that diagnostic's sentence "It must be ...".
 * - plan validates with the function `accepts`, and editors validate with `pattern`.
 */
function defineStringField(
  code: Code,
  rule: string | ((value: string) => string),
  pattern: RegExp,
  field: Field,
  accepts: (value: string) => boolean = (value) => pattern.test(value),
) {
  return z
    .string()
    .refine(accepts, {
      params: { code },
      error: typeof rule === 'string' ? rule : ({ input }) => rule(String(input)),
    })
    .meta({
      pattern: pattern.source,
      description: field.description,
      examples: [...field.examples],
    });
}

const pathSyntax =
  'an absolute path without empty, "." or ".." components, trailing slash or control characters';

/** Returns a function that says which rule an invalid path breaks: the syntax or the length limit. */
function describePathRule(pattern: RegExp, words = pathSyntax): (value: string) => string {
  return (value) =>
    pattern.test(value)
      ? 'a path of at most 1024 characters and 3584 bytes, with at most 255 bytes in each component'
      : words;
}

function createPathCheck(pattern: RegExp): (value: string) => boolean {
  return (value) => value.length <= 1024 && pattern.test(value) && fitsPathLimits(value);
}

function definePathField(field: Field) {
  return defineStringField(
    'INV010',
    describePathRule(absolutePath),
    absolutePath,
    field,
    createPathCheck(absolutePath),
  );
}

function defineZoneField(field: Field) {
  const rule =
    '1 to 63 lower-case letters, digits and hyphens, not starting or ending with a hyphen';
  return defineStringField('INV017', rule, hostId, field);
}

const addressRule =
  'the IPv4 address, IPv6 address without brackets and zone, or host name of one machine';

/**
 * Says what a valid address looks like. Adds a warning if the value is in octal, hexadecimal or short notation, which
 * programs interpret differently.
 */
function describeAddressRule(value: string): string {
  const other = parseLegacyAddress(value);
  return other === null
    ? addressRule
    : `${addressRule}; this uses octal, hexadecimal or short notation, which some programs read as ${other}`;
}

/** Defines an object that rejects unknown keys. The error message for an unknown key is the list of known keys. */
function defineStrictObject<Shape extends z.core.$ZodLooseShape>(shape: Shape) {
  return z.strictObject(shape, {
    error: (issue) => {
      return issue.code === 'unrecognized_keys' ? Object.keys(shape).join(' ') : undefined;
    },
  });
}

/** Makes a field optional, with null as its default. The field keeps its description for editors. */
function makeOptional(field: ReturnType<typeof defineStringField>) {
  return field
    .nullable()
    .default(null)
    .meta(z.globalRegistry.get(field) ?? {});
}

interface Numbers {
  readonly min: number;
  readonly max: number;
  readonly standard: number;
  readonly unit: string;
}

function defineIntegerField(description: string, { min, max, standard, unit }: Numbers) {
  return z
    .int()
    .min(min)
    .max(max)
    .default(standard)
    .meta({ description, examples: [standard], 'x-unit': unit });
}

function definePortField(service: string, standard: number) {
  const range = { min: 1, max: 65535 };
  return defineIntegerField(`TCP port for ${service}.`, { ...range, standard, unit: 'TCP port' });
}

/** Defines an inventory field for a timeout in seconds. `standard` is its default value. */
function defineTimeoutField(wait: string, standard: number) {
  const range = { min: 1, max: 86400 };
  return defineIntegerField(`How long to wait for ${wait}.`, {
    ...range,
    standard,
    unit: 'seconds',
  });
}

const notes = z
  .string()
  .overwrite(escapeControls)
  .nullable()
  .default(null)
  .meta({
    description: 'Free-form notes. Copied to the plan and the runbook, but not to scripts.',
    examples: ['Power cut in room 2 on Monday; both disks are intact.'],
  });

export const portsObject = defineStrictObject({
  api: definePortField('the Control Plane API', 3000),
  etcdClient: definePortField('etcd client traffic', 2379),
  etcdPeer: definePortField('etcd peer traffic', 2380),
})
  .prefault({})
  .meta({
    description: 'TCP ports of the Control Plane on this host.',
    examples: [{ api: 3000, etcdClient: 2379, etcdPeer: 2380 }],
  });

export const hostObject = defineStrictObject({
  id: defineStringField(
    'INV008',
    '1 to 63 lower-case letters, digits and hyphens, not starting or ending with a hyphen',
    hostId,
    {
      description: 'Host id: PGEDGE_HOST_ID, as listed by GET /v1/hosts.',
      examples: ['host-1'],
    },
  ),
  addresses: z
    .array(
      defineStringField(
        'INV009',
        describeAddressRule,
        addressLetters,
        {
          description: 'Address by which the other hosts reach this host.',
          examples: ['10.0.0.1', '2001:db8::1', 'host-1.example.com'],
        },
        (value) => canonicalAddress(value) !== null,
      ),
    )
    .min(1)
    .max(16)
    .meta({
      description: 'Addresses of the host. The first is the one in its certificate and peer URL.',
      examples: [['10.0.0.1'], ['2001:db8::1', 'host-1.example.com']],
    }),
  mode: hostMode.meta({
    description: 'etcd_mode of the host. Only server hosts count for quorum.',
    examples: ['server'],
  }),
  dataDirectory: defineStringField(
    'INV010',
    describePathRule(deepPath, `${pathSyntax}, with at least two components`),
    deepPath,
    {
      description: `Control Plane data directory, which contains etcd/ and certificates/. With systemd the default is ${defaultDataDirectory.systemd}.`,
      examples: ['/data/pgedge/control-plane'],
    },
    createPathCheck(deepPath),
  ).default(defaultDataDirectory.swarm),
  ports: portsObject,
  service: makeOptional(
    defineStringField(
      'INV008',
      '1 to 63 letters, digits, hyphens and underscores, starting and ending with a letter or digit',
      new RegExp(`${swarmName.source}|${unitName.source}`, 'u'),
      {
        description:
          'Swarm service that runs the Control Plane on this host. Defaults to <stack>_<id>. With systemd, set systemd.unit instead.',
        examples: ['control-plane_host-1'],
      },
    ),
  ),
  machineId: makeOptional(
    defineStringField(
      'INV011',
      '32 lower-case hexadecimal digits, not all zero',
      hex32,
      {
        description:
          'Contents of /etc/machine-id. If set, scripts refuse to run on a different machine, except when they set up a replacement.',
        examples: ['4d2f6a1c9b8e4f0fa7c35b6d2e1f0a9b'],
      },
      (value) => hex32.test(value) && !/^0+$/u.test(value),
    ),
  ),
  state: z
    .enum(['alive', 'returning', 'replaced', 'retired', 'lost', retired])
    .overwrite((state) => (state === 'retired' ? retired : state))
    .pipe(hostState)
    .nullable()
    .default(null)
    .meta({
      description:
        'alive; returning (down, comes back with its disk); replaced (a new machine takes its place); retired (never comes back); lost (down, outcome unknown). If no host has a state, a pre-incident bundle is compiled. Otherwise hosts without one are alive.',
      examples: ['returning'],
    }),
  zone: makeOptional(
    defineZoneField({
      description:
        'The rack, room or region whose hosts can fail together. "plan quorum" shows what its loss does, and --lost accepts its name. recover.sh asks about lost hosts by zone.',
      examples: ['frankfurt'],
    }),
  ),
  notes,
}).meta({
  description: 'One host of the cluster.',
  examples: [{ id: 'host-1', addresses: ['10.0.0.1'], mode: 'server' }],
});

const defineCertificatePath = (what: string, file: string) =>
  definePathField({
    description: `Path of ${what} on every host.`,
    examples: [`/etc/pgedge/${file}`],
  });

export const apiObject = z
  .discriminatedUnion('scheme', [
    defineStrictObject({
      scheme: z.literal('http').meta({ description: 'http: plain HTTP.', examples: ['http'] }),
    }),
    defineStrictObject({
      scheme: z
        .literal('https')
        .meta({ description: 'https: TLS with a client certificate.', examples: ['https'] }),
      caCert: defineCertificatePath(
        'the CA certificate that signed the API server certificates',
        'ca.crt',
      ),
      clientCert: defineCertificatePath('the client certificate', 'client.crt'),
      clientKey: defineCertificatePath('the key of the client certificate', 'client.key'),
    }),
  ])
  .prefault({ scheme: 'http' })
  .meta({
    description: 'How scripts reach the Control Plane API.',
    examples: [{ scheme: 'http' }],
  });

export const swarmObject = defineStrictObject({
  stack: defineStringField(
    'INV008',
    '1 to 63 letters, digits, hyphens and underscores, starting and ending with a letter or digit',
    swarmName,
    {
      description: 'Name of the Swarm stack of the Control Plane.',
      examples: ['control-plane'],
    },
  ).default('control-plane'),
  stackFile: makeOptional(
    definePathField({
      description: 'Path of the stack file on the recovery host. Needed to create a new Swarm.',
      examples: ['/root/control-plane.yaml'],
    }),
  ),
  dockerSocket: defineStringField(
    'INV010',
    (value) =>
      fitsSocketPathLimit(value) ? pathSyntax : 'the path of a socket, which has at most 107 bytes',
    absolutePath,
    {
      description: 'Docker socket on every host. Scripts ignore DOCKER_HOST and Docker contexts.',
      examples: ['/var/run/docker.sock'],
    },
    (value) => fitsSocketPathLimit(value) && createPathCheck(absolutePath)(value),
  ).default('/var/run/docker.sock'),
})
  .prefault({})
  .meta({
    description: 'The Docker Swarm stack that runs the Control Plane.',
    examples: [{ stack: 'control-plane', stackFile: '/root/control-plane.yaml' }],
  });

export const orchestratorField = z
  .enum(['swarm', 'systemd'])
  .default('swarm')
  .meta({
    description: 'What runs the Control Plane: Docker Swarm, or a systemd unit on each host.',
    examples: ['systemd'],
  });

export const systemdObject = defineStrictObject({
  unit: defineStringField('INV008', 'a systemd unit name that ends in .service', unitName, {
    description: 'Unit that runs the Control Plane on every host.',
    examples: ['pgedge-control-plane.service'],
  }).default('pgedge-control-plane.service'),
  configFile: definePathField({
    description: 'Control Plane configuration file on every host.',
    examples: ['/etc/pgedge-control-plane/config.json'],
  }).default('/etc/pgedge-control-plane/config.json'),
})
  .prefault({})
  .meta({
    description: 'Settings for the systemd orchestrator.',
    examples: [{ unit: 'pgedge-control-plane.service' }],
  });

const defineAccountField = (what: string, example: string) =>
  defineStringField('INV008', 'a Linux account name or number', account, {
    description: `Owning ${what} of the restored etcd directory.`,
    examples: [example],
  });

export const snapshotObject = defineStrictObject({
  source: z
    .enum(['freshest', 'salvage', 'saved', 'raw'])
    .default('freshest')
    .meta({
      description:
        'salvage: the recovery host\'s own data; saved: a file from "etcdctl snapshot save"; raw: a copy of member/snap/db, which has no integrity hash; freshest: the host\'s data or the saved file, whichever has the higher revision.',
      examples: ['freshest'],
    }),
  path: makeOptional(
    definePathField({
      description: 'Path of the snapshot on the recovery host. Required for saved and raw.',
      examples: ['/var/backups/etcd snapshot.db'],
    }),
  ),
  sha256: makeOptional(
    defineStringField('INV011', '64 lower-case hexadecimal digits', hex64, {
      description: 'Expected SHA-256 of the snapshot file. Scripts stop on a mismatch.',
      examples: ['9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08'],
    }),
  ),
})
  .prefault({})
  .meta({
    description: 'The snapshot to restore.',
    examples: [{ source: 'saved', path: '/var/backups/etcd.db' }],
  });

export const recoveryObject = defineStrictObject({
  host: makeOptional(
    defineStringField(
      'INV008',
      '1 to 63 lower-case letters, digits and hyphens, not starting or ending with a hyphen',
      hostId,
      {
        description:
          'Server host to restore on. Defaults to the first surviving one; a pre-incident bundle covers all of them.',
        examples: ['host-1'],
      },
    ),
  ),
  because: z
    .string()
    .overwrite((text) =>
      escapeControls(text)
        .replace(/\s+/gu, ' ')
        .replace(/\p{Cf}/gu, ''),
    )
    .nullable()
    .default(null)
    .meta({
      description: 'Why this host was chosen. Written by "plan choose" and shown in the runbook.',
      examples: ['it has the highest etcd revision, 4521 (host-1 has 4321)'],
    }),
  snapshot: snapshotObject,
  revisionBump: z
    .union([z.int().min(1).max(1_000_000_000_000), z.literal('none')], {
      error: 'a whole number from 1 to 1000000000000, or "none"',
    })
    .default(1_000_000_000)
    .meta({
      description:
        'Added to the revision on restore, so that watchers never see it go backwards. "none" disables the bump.',
      examples: [1_000_000_000, 'none'],
      'x-unit': 'revisions',
    }),
  rewriteMembership: z
    .enum(['loopback', 'skip'])
    .default('loopback')
    .meta({
      description:
        'Whether phase 3 first starts the restored member on loopback ports to verify its membership.',
      examples: ['loopback'],
    }),
  tokenWindow: defineIntegerField(
    'How long the restored etcd rejects old auth tokens in phase 3, which makes surviving databases and client hosts reauthenticate. With 0 you must restart them yourself.',
    { min: 0, max: 600, standard: 12, unit: 'seconds' },
  ),
  rejoin: z
    .enum(['evidence', 'guide'])
    .default('evidence')
    .meta({
      description:
        'evidence: reattach hosts that still have their disk, their credentials and their record in the Control Plane. guide: remove every other server host, including from its databases, and join it again.',
      examples: ['evidence'],
    }),
  restart: z
    .enum(['rolling', 'all-at-once', 'none'])
    .default('rolling')
    .meta({
      description:
        'How the verify script restarts the Control Plane on Swarm. rolling: the servers with a start guard, then the recovery host. all-at-once: all hosts together. none: only the servers with a start guard.',
      examples: ['rolling'],
    }),
  repairRows: z
    .boolean()
    .optional()
    .meta({
      description:
        "Whether the repair script may change an application's rows. With false, it only compares them and reports.",
      default: omittedDefaults.recovery.repairRows,
      examples: [false],
    }),
  acceptZoneLoss: z
    .array(defineZoneField({ description: 'A zone of this inventory.', examples: ['frankfurt'] }))
    .max(32)
    .optional()
    .meta({
      description:
        'Suppresses the warning that losing one of these zones loses quorum. No script depends on this setting.',
      default: omittedDefaults.recovery.acceptZoneLoss,
      examples: [['frankfurt']],
    }),
  owner: z
    .union(
      [
        z.literal('reference'),
        defineStrictObject({
          user: defineAccountField('user', 'root'),
          group: defineAccountField('group', 'root'),
        }),
      ],
      { error: '"reference", or an object with user and group' },
    )
    .default('reference')
    .meta({
      description: 'Owner of the restored directory. "reference" keeps the previous owner.',
      examples: ['reference', { user: 'root', group: 'root' }],
    }),
  deadlines: defineStrictObject({
    stop: defineTimeoutField('the Control Plane to stop and free its ports and etcd files', 60),
    swarm: defineTimeoutField('a Swarm leader or a ready node', 120),
    etcd: defineTimeoutField('a temporary etcd to start', 60),
    api: defineTimeoutField('the Control Plane API', 180),
    fresh: defineTimeoutField(
      'a current status, a replica that is to be promoted, a pause in writes, or a database to pass verification',
      90,
    ),
    task: defineTimeoutField('a Control Plane task', 600),
    join: defineTimeoutField(
      'a new member to become a voter, or a new Swarm manager to accept a change',
      600,
    ),
  })
    .prefault({})
    .meta({
      description: 'Timeouts.',
      examples: [{ stop: 60, task: 600 }],
      'x-unit': 'seconds',
    }),
  tools: defineStrictObject({
    directory: makeOptional(
      defineStringField(
        'INV010',
        describePathRule(searchPath, `${pathSyntax}, and without a colon`),
        searchPath,
        {
          description:
            'Directory that contains etcd, etcdctl and etcdutl 3.6 on the hosts. By default the system PATH is searched.',
          examples: ['/opt/etcd-3.6'],
        },
        createPathCheck(searchPath),
      ),
    ),
  })
    .prefault({})
    .meta({
      description: 'The etcd tools on the hosts.',
      examples: [{ directory: '/opt/etcd-3.6' }],
    }),
})
  .prefault({})
  .meta({ description: 'Recovery options.', examples: [{ host: 'host-1' }] });

/**
 * Defines a field for a backup destination. A leading hyphen is rejected, because rsync or rclone would read the
 * destination as an option.
 */
const defineBackupTarget = (what: string, example: string) =>
  makeOptional(
    defineStringField(
      'INV010',
      'a path or HOST:PATH of letters, digits and . _ / : @ + ~ [ ] -, no hyphen or colon first',
      /^[A-Za-z0-9_./~[][A-Za-z0-9_./:@+~[\]-]{0,1023}$/u,
      { description: what, examples: [example] },
    ),
  );

/** A valid age public key for the documentation. Its private key was discarded. */
export const exampleRecipient = 'age14cvmqn97s68nd3j6k2fyg9sle96n7g366rg0cqpkt8jvq5u8v52q45stnf';

export const beforeObject = defineStrictObject({
  schedule: z
    .enum(['daily', 'hourly'])
    .default('daily')
    .meta({ description: 'How often the timer takes a backup.', examples: ['hourly'] }),
  hour: defineIntegerField("Hour of the daily backup, in the host's local time.", {
    min: 0,
    max: 23,
    standard: 3,
    unit: 'hours',
  }),
  keep: defineIntegerField(
    'Days of backups to keep on each host, or hours if they are hourly. At least this number of backups stays, however old, unless they exceed before.share.',
    {
      min: 1,
      max: 1000,
      standard: 14,
      unit: 'days or hours',
    },
  ),
  share: defineIntegerField(
    'Maximum share of the disk used by backups. The newest backup is always kept.',
    {
      min: 1,
      max: 50,
      standard: 10,
      unit: 'percent',
    },
  ),
  rsync: defineBackupTarget(
    'rsync destination for off-host copies. Backups contain cluster secrets, so it needs recipients.',
    'backup@backup.example.com:acme/',
  ),
  rclone: defineBackupTarget(
    'rclone destination (REMOTE:PATH) for off-host copies. It needs recipients too.',
    's3:acme',
  ),
  proxy: makeOptional(
    defineStringField(
      'INV016',
      'an http, https or socks5 URL without credentials or a path',
      /^(https?|socks5):\/\/([A-Za-z0-9][A-Za-z0-9.-]{0,252}|\[[0-9A-Fa-f:.]{2,45}\])(:[0-9]{1,5})?\/?$/u,
      {
        description: 'Proxy through which rclone reaches its remote.',
        examples: ['http://proxy.example.com:3128'],
      },
    ),
  ),
  recipients: z
    .array(
      defineStringField(
        'INV015',
        'an age public key (age1...) with a valid checksum, or an ssh-ed25519 or ssh-rsa public key',
        recipientPattern,
        { description: 'An age or SSH public key.', examples: [exampleRecipient] },
        isAgeRecipient,
      ),
    )
    .max(32)
    .default([])
    .meta({
      description:
        'Public keys (age or SSH) to encrypt backups to. Any one matching private key decrypts them.',
      examples: [[exampleRecipient]],
    }),
  allowUnencrypted: z
    .boolean()
    .optional()
    .meta({
      description:
        "Send off-host copies although there are no recipients. Whoever can read them has the cluster's CA key.",
      default: omittedDefaults.before.allowUnencrypted,
      examples: [true],
    }),
  files: z
    .array(
      definePathField({
        description: 'A file on the server hosts.',
        examples: ['/root/control-plane.env'],
      }),
    )
    .max(64)
    .default([])
    .meta({
      description: 'Additional files to include in every backup, such as an env_file of the stack.',
      examples: [['/root/control-plane.env']],
    }),
})
  .prefault({})
  .meta({
    description: 'Scheduled backups, taken by the scripts in before/.',
    examples: [{ schedule: 'hourly', keep: 72 }],
  });

export const inventoryObject = defineStrictObject({
  $schema: z
    .string()
    .optional()
    .meta({
      description: 'Location of the JSON Schema, for editors. Ignored by plan.',
      examples: ['./inventory.schema.json'],
    }),
  cluster: defineStringField(
    'INV008',
    '1 to 40 lower-case letters, digits and hyphens, not starting or ending with a hyphen',
    name,
    {
      description: 'Cluster name. Used in the names of locks, logs and directories on the hosts.',
      examples: ['production-eu'],
    },
  ),
  notes,
  orchestrator: orchestratorField,
  swarm: swarmObject,
  systemd: systemdObject,
  api: apiObject,
  hosts: z
    .array(hostObject)
    .min(1)
    .meta({
      description:
        'Every host of the cluster, server and client, alive and lost. At most 1,000, of which at most 32 are servers.',
      examples: [[{ id: 'host-1', addresses: ['10.0.0.1'], mode: 'server' }]],
    }),
  recovery: recoveryObject,
  before: beforeObject,
}).meta({
  title: 'Inventory of a pgEdge Control Plane cluster',
  description: 'Input of "plan compile", which writes a recovery bundle.',
});

/** A host from the inventory file, with the schema's defaults filled in. `service` may still be null. */
export type HostText = z.output<typeof hostObject>;

/** The inventory file's contents, with the schema's defaults filled in. */
export type InventoryText = z.output<typeof inventoryObject>;

/** The JSON Schema (draft 2020-12) of an inventory file. */
export function inventorySchema(): Readonly<Record<string, unknown>> {
  return {
    ...z.toJSONSchema(inventoryObject, { io: 'input', target: 'draft-2020-12' }),
    // Without these two settings, editors mark comments and trailing commas as errors.
    allowComments: true,
    allowTrailingCommas: true,
  };
}

/** Returns the name of a host's Swarm service: the name in the inventory, or else `<stack>_<id>`. */
export function serviceName(stack: string, host: Pick<HostText, 'id' | 'service'>): string {
  return host.service ?? `${stack}_${host.id}`;
}
