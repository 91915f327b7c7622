/** Issues a machine's certificate, and verifies it by a handshake. An operator's own CA may forbid some names by its name constraints. */

import { tryHandshake } from '../../platform/tls/trial-handshake.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { issueCertificate, type CertAndKey } from './certificate-authority.ts';
import type { Machine } from './machines.ts';

export interface SigningCa extends CertAndKey {
  /** All certificates of `ca.crt`, which the machines trust. They include those of the CA's issuers. */
  readonly trusted: string;
}

/**
 * Issues a certificate for `altNames`. If the CA forbids the machine's bare name, that is left out, provided that peers can know the machine
 * by its host. Throws `CommandFailure` if the certificate would be refused.
 */
export async function issueMachineCertificate(
  ca: SigningCa,
  {
    name,
    altNames,
    allMachines,
  }: {
    readonly name: string;
    readonly altNames: readonly string[];
    readonly allMachines: readonly Machine[];
  },
): Promise<CertAndKey> {
  const attempt = async (
    names: readonly string[],
  ): Promise<{ pair: CertAndKey; refusal: string | undefined }> => {
    const pair = await issueCertificate(ca, name, names);
    return { pair, refusal: await tryHandshake({ ...pair, ca: ca.trusted }) };
  };
  const { pair, refusal } = await attempt(altNames);
  if (refusal === undefined) return pair;
  const host = findOwnHost(name, allMachines);
  const requiredNames =
    host !== undefined && altNames.includes(host)
      ? altNames.filter((altName) => altName !== name || altName === host)
      : altNames;
  const second = await attempt(requiredNames);
  if (second.refusal === undefined) return second.pair;
  const refusedNames: string[] = [];
  for (const altName of new Set(requiredNames))
    if ((await attempt([altName])).refusal !== undefined) refusedNames.push(altName);
  const sharedHostNote =
    host === undefined && refusedNames.includes(name)
      ? ` ${name} needs its bare name, because it shares its host with another machine.`
      : '';
  throw new CommandFailure(
    `The CA in ca.crt cannot certify ${refusedNames.join(', ')} for ${name}: a TLS handshake fails with "${second.refusal}".${sharedHostNote} ` +
      'No file was changed. ca.crt needs the whole chain up to its root, and each CA must permit the names. ' +
      'Otherwise replace the CA (docs/operations/runbooks.md#replace-the-ca).',
  );
}

/** The machine's host, unless another machine has it too. Only then does it identify a peer (`peer-certificate.ts`). */
function findOwnHost(name: string, machines: readonly Machine[]): string | undefined {
  const host = machines.find((machine) => machine.name === name)?.address.host;
  return machines.some((other) => other.name !== name && other.address.host === host) ? undefined : host;
}
