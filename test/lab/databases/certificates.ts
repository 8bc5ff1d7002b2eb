// The certificates with which Postgres instances, and the scripts, authenticate each other.

import { mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { $ } from 'zx';

/** Creates them in a new folder below `directory`, under the Control Plane's file names. */
export async function issueCertificates(
  directory: string,
  addresses: readonly string[],
): Promise<string> {
  const cwd = await mkdtemp(join(directory, 'postgres-certificates-'));
  const issue = (name: string, commonName: string, options: readonly string[] = []) =>
    $({ cwd, quiet: true })`openssl req -x509 -noenc -newkey ec -pkeyopt ec_paramgen_curve:P-256 \
      -keyout ${name}.key -out ${name}.crt -subj /CN=${commonName} ${options}`;
  const signed = ['-CA', 'ca.crt', '-CAkey', 'ca.key', '-addext', 'basicConstraints=CA:false'];
  const names = ['DNS:localhost', ...addresses.map((address) => `IP:${address}`)];
  await issue('ca', 'lab');
  await issue('server', 'postgres', [...signed, '-addext', `subjectAltName=${names.join()}`]);
  await issue('superuser', 'pgedge', signed);
  await issue('replication', 'patroni_replicator', signed);
  await rm(join(cwd, 'ca.key'));
  return cwd;
}
