// Queries the Control Plane API. Every request uses GET, has a timeout and bypasses proxies.

import { type IncomingMessage, request as requestHttp } from 'node:http';
import { request as requestHttps } from 'node:https';
import { createSecureContext } from 'node:tls';
import { createDiagnostic } from '../diagnostics/diagnostic.ts';
import { fail, failBecause, type Result } from '../diagnostics/result.ts';
import { asRecord, tryParseJson } from '../io/json.ts';
import type { Facts, HostFacts } from './facts.ts';
import { readHostFacts } from './hosts.ts';

/** How the API is reached. */
export interface Access {
  readonly url: URL;
  /** The certificates and the key for https, as PEM text. */
  readonly certificates: { readonly ca?: string; readonly cert?: string; readonly key?: string };
  /** Timeout of each request, in milliseconds. */
  readonly limit: number;
}

/** Why the API could not be queried, and what to do. */
interface ApiProblem {
  readonly what: string;
  readonly why: string;
  readonly remedy: string;
}

const maxResponseBytes = 16 * 1024 * 1024;

/** Fetches the list of hosts, the cluster ID and the Control Plane's version from the API. */
export async function readApiFacts(access: Access): Promise<Result<{ facts: Facts }>> {
  const source = access.url.origin;
  const unusable = checkClientCertificate(access.certificates);
  if (unusable !== null) return createQueryFailure(access, unusable);
  const response = await fetchJson(access, '/v1/hosts');
  if (!response.ok) return response;
  const read =
    response.value === undefined
      ? failBecause('it is not JSON')
      : readHostFacts(response.value, source);
  if (!read.ok) {
    return createQueryFailure(access, {
      what: `invalid response from ${source}/v1/hosts: ${read.reason}`,
      why: 'The inventory is built from the list of hosts.',
      remedy: 'Check that this is the address of a Control Plane API.',
    });
  }
  return { ok: true, facts: await addClusterFacts(access, read.facts) };
}

function createQueryFailure({ url }: Access, problem: ApiProblem): Result<never> {
  return fail(createDiagnostic('INIT001', url.origin, problem));
}

/** Adds the cluster ID, the Control Plane's version and the API port to the facts from the list of hosts. */
async function addClusterFacts(access: Access, facts: Facts): Promise<Facts> {
  // The cluster ID and the version are optional, so a failure here only leaves a placeholder in the inventory.
  const [cluster, version] = await Promise.all([
    fetchJson(access, '/v1/cluster'),
    fetchJson(access, '/v1/version'),
  ]);
  const clusterId = cluster.ok ? getStringField(cluster.value, 'id') : null;
  const release = version.ok ? getStringField(version.value, 'version') : null;
  const scheme = access.url.protocol === 'https:' ? 'https' : 'http';
  const port = Number(access.url.port || (scheme === 'https' ? 443 : 80));
  // Use the URL's port as the API port, but only for the host that the URL names. If the URL names a tunnel or proxy,
  // no host gets that port.
  const [host, ...others] = facts.hosts.filter((each) =>
    matchesAddress(access.url, each.addresses),
  );
  return {
    ...facts,
    scheme,
    hosts: facts.hosts.map((each) =>
      each === host && others.length === 0 ? { ...each, apiPort: port } : each,
    ),
    ...(clusterId === null ? {} : { clusterId }),
    ...(release === null || release === '(devel)' ? {} : { version: release }),
  };
}

/** Returns what is wrong with the client certificate or its key, or null if both are usable. */
function checkClientCertificate(certificates: Access['certificates']): ApiProblem | null {
  const { cert = '', key = '' } = certificates;
  const why = 'The API was not queried, because TLS needs a certificate and its key.';
  try {
    createSecureContext(certificates);
    return null;
  } catch (error) {
    if (!cert.includes('BEGIN CERTIFICATE') || !key.includes('PRIVATE KEY-----')) {
      return {
        what: '--cert contains no certificate, or --key contains no private key',
        why,
        remedy: 'Check whether the two files are swapped: --cert CERTIFICATE --key KEY.',
      };
    }
    if (key.includes('ENCRYPTED')) {
      return {
        what: 'the private key in --key is encrypted',
        why: 'plan does not ask for a passphrase.',
        remedy:
          'Write a decrypted copy, and delete it afterwards: openssl pkey -in KEY -out DECRYPTED_KEY',
      };
    }
    const { code = '', message } = error as NodeJS.ErrnoException;
    if (code.includes('KEY_VALUES_MISMATCH')) {
      return {
        what: 'the private key in --key does not match the certificate in --cert',
        why,
        remedy: 'Pass the key that this certificate was issued for.',
      };
    }
    return {
      what: `the certificate or its key cannot be read: ${message.split(':').at(-1)}`,
      why,
      remedy: 'Copy both files again; one of them may be truncated.',
    };
  }
}

/** Whether a URL's host is one of `addresses`. Different spellings of the same address count as equal. */
function matchesAddress({ hostname }: URL, addresses: HostFacts['addresses'] = []): boolean {
  return addresses.some((address) => {
    const url = `http://${address.includes(':') ? `[${address}]` : address}`;
    return URL.canParse(url) && new URL(url).hostname === hostname;
  });
}

/** The parsed body of an API response. `value` is undefined if the body is not JSON. */
type ApiResponse = Result<{ value: unknown }>;

function getStringField(object: unknown, name: string): string | null {
  const value = asRecord(object)[name];
  return typeof value === 'string' && value !== '' ? value : null;
}

function fetchJson(access: Access, path: string): Promise<ApiResponse> {
  const { url, certificates, limit } = access;
  return new Promise((resolve) => {
    const address = new URL(path, url);
    const secure = url.protocol === 'https:';
    let connected = false;
    const options = {
      method: 'GET',
      headers: { accept: 'application/json' },
      agent: false,
    } as const;
    const request = secure
      ? requestHttps(address, { ...options, ...certificates })
      : requestHttp(address, options);
    const end = (result: ApiResponse) => {
      clearTimeout(timer);
      request.destroy();
      resolve(result);
    };
    const abort = (problem: ApiProblem) => end(createQueryFailure(access, problem));
    const timer = setTimeout(() => abort(describeTimeout(address, connected, limit)), limit);
    request.on('socket', (socket) => {
      socket.on(secure ? 'secureConnect' : 'connect', () => {
        connected = true;
      });
    });
    request.on('error', (error: NodeJS.ErrnoException) =>
      abort(describeConnectionError(address, error, certificates)),
    );
    request.on('response', (response) => {
      const chunks: Buffer[] = [];
      let size = 0;
      response.on('data', (chunk: Buffer) => {
        chunks.push(chunk);
        size += chunk.length;
        if (size > maxResponseBytes) abort(describeHttpError(address, 'more than 16 MiB'));
      });
      response.on('error', (error) => abort(describeConnectionError(address, error, certificates)));
      response.on('end', () => {
        const text = Buffer.concat(chunks).toString('utf8');
        if (response.statusCode === 200) end({ ok: true, value: tryParseJson(text) });
        else abort(describeHttpError(address, describeHttpStatus(response), text));
      });
    });
    request.end();
  });
}

function describeHttpStatus({ statusCode, headers }: IncomingMessage): string {
  const { location } = headers;
  return `status ${statusCode}${location === undefined ? '' : `, redirecting to ${location.slice(0, 200)}`}`;
}

const tryAnotherSource =
  'Try another host, a saved response of GET /v1/hosts (--from-hosts) or the stack file (--from-stack).';

function describeTimeout(address: URL, connected: boolean, limit: number): ApiProblem {
  return {
    what: `${address.href} timed out after ${limit / 1000} s${connected ? ', although it accepted the connection' : ''}`,
    why: connected
      ? 'The API hangs when etcd has no quorum.'
      : 'The host is off, or a firewall drops the packets.',
    remedy: tryAnotherSource,
  };
}

function describeConnectionError(
  address: URL,
  error: NodeJS.ErrnoException,
  certificates: Access['certificates'],
): ApiProblem {
  const code = error.code ?? '';
  // Drop the source location that OpenSSL appends.
  const [, reason] = /SSL routines:[^:]*:([^:]+):/u.exec(error.message) ?? [];
  const what = `${address.origin} cannot be reached: ${reason ?? (error.message || code)}`;
  if (
    /WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG|EPROTO|HTTP_REQUEST/u.test(code) &&
    !/alert/u.test(error.message)
  ) {
    return {
      what,
      why: 'The server does not speak TLS.',
      remedy: 'If the API has no certificates, use http:// instead of https://.',
    };
  }
  if (
    /CERTIFICATE_REQUIRED|certificate required|HANDSHAKE_FAILURE|handshake failure/iu.test(
      code + error.message,
    )
  ) {
    return {
      what,
      why:
        certificates.cert === undefined
          ? 'The API accepts only clients that have a certificate.'
          : 'The API does not accept this client certificate.',
      remedy: 'Pass a client certificate signed by the CA of the API: --cert FILE --key FILE.',
    };
  }
  if (/CERT|SELF_SIGNED|ISSUER|ALTNAME/u.test(code)) {
    return {
      what,
      why: 'Only an API whose certificate is valid for this address can be trusted.',
      remedy:
        'Pass the CA certificate of the API (--cacert FILE), and use an address that is in the certificate.',
    };
  }
  return {
    what,
    why: 'Nothing is listening at this address, or the connection was reset.',
    remedy: tryAnotherSource,
  };
}

function describeHttpError(address: URL, status: string, text = ''): ApiProblem {
  const value = tryParseJson(text);
  const message = getStringField(value, 'message') ?? firstLine(text);
  const what = `${address.href}: ${status}${message === '' ? '' : `: ${message}`}`;
  if (getStringField(value, 'name') === 'cluster_not_initialized') {
    return {
      what,
      why: 'This host has not joined the cluster, so it does not know the others.',
      remedy: 'Ask a host that has joined.',
    };
  }
  if (/HTTP request to an HTTPS server/u.test(text)) {
    return {
      what,
      why: 'The API uses TLS.',
      remedy: 'Use https:// with --cacert, --cert and --key.',
    };
  }
  return {
    what,
    why: 'The API did not return the list of hosts.',
    remedy: 'Check that this is the address of a Control Plane API, such as http://host-1:3000.',
  };
}

function firstLine(text: string): string {
  return (text.trim().split('\n')[0] ?? '').slice(0, 200);
}
