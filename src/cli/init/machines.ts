/** Parses the machine arguments of `init`: `store-1=10.0.0.1`, `store-1=db.example.org:7000`, or a host name alone. */

import { isIP } from 'node:net';

import { parseAddress, type Address } from '../../program/address.ts';
import { UsageFailure } from '../../program/command-failure.ts';
import { redactAddress } from '../../program/redact-credentials.ts';

const defaultPort = 9001;
/** Machine names are used in paths and as arguments in the systemd unit, so they must not contain characters that need quoting. */
const namePattern = /^[A-Za-z0-9][A-Za-z0-9_-]{0,62}$/;
const hostPattern = /^[a-z0-9_:][a-z0-9._:-]*$/;

export interface Machine {
  /** The machine's name, which is also its node id. */
  readonly name: string;
  readonly address: Address;
}

/** Parses the machine arguments, which may also be comma-separated. Throws `UsageFailure` for an invalid or duplicate machine. */
export function parseMachines(args: readonly string[]): readonly Machine[] {
  const machines = args
    .flatMap((arg) => arg.split(/[\s,]+/))
    .filter((arg) => arg !== '')
    .map(parseMachine);
  const names = machines.map(({ name }) => name.toLowerCase());
  const duplicate = machines.find((_, index) => names.indexOf(names[index] ?? '') !== index);
  if (duplicate !== undefined)
    throw new UsageFailure(`${duplicate.name} is named twice: machine names must be unique.`);
  return machines;
}

/** Parses an extra subject alternative name for certificates: a host name or an IP address. Throws `UsageFailure`. */
export function parseHost(text: string): string {
  const parsed = parseAddress(`${isIP(text) === 6 ? `[${text}]` : text}:${defaultPort}`);
  if (parsed.ok && hostPattern.test(parsed.address.host)) {
    rejectOctal(text, parsed.address.host);
    return parsed.address.host;
  }
  throw new UsageFailure(`${JSON.stringify(redactAddress(text))} is not a host name or IP address.`);
}

function parseMachine(arg: string): Machine {
  const separatorIndex = arg.indexOf('=');
  const addressText = arg.slice(separatorIndex + 1);
  const bracketed = isIP(addressText) === 6 ? `[${addressText}]` : addressText;
  const parsed = parseAddress(/:\d*$/.test(bracketed) ? bracketed : `${bracketed}:${defaultPort}`);
  if (!parsed.ok || !hostPattern.test(parsed.address.host)) {
    const allowed = parsed.ok ? 'a host name or an IP address' : parsed.expected;
    throw new UsageFailure(
      `${redactAddress(arg)}: the address must be ${allowed}. Specify each machine as name=address, such as store-1=10.0.0.1.`,
    );
  }
  const { address } = parsed;
  rejectOctal(addressText.replace(/:\d+$/, ''), address.host);
  if (separatorIndex < 0 && isIP(address.host) !== 0)
    throw new UsageFailure(`${arg} has no name: write store-1=${arg}.`);
  const name = separatorIndex < 0 ? (address.host.split('.')[0] ?? '') : arg.slice(0, separatorIndex);
  if (!namePattern.test(name)) {
    throw new UsageFailure(
      `${arg}: the name must have 1 to 63 letters, digits, "_" or "-", and begin with a letter or digit.`,
    );
  }
  return { name, address };
}

/** Throws `UsageFailure` if a leading zero has made a part of the IPv4 address octal, so that `host` is not what was typed. */
function rejectOctal(input: string, host: string): void {
  const parts = /[\d.]+$/.exec(input)?.[0].split('.') ?? [];
  if (isIP(host) === 4 && parts.some((part) => /^0\d/.test(part) && Number(part) > 7)) {
    throw new UsageFailure(
      `${input} would be read as ${host}, because a leading zero means octal. Write it without leading zeros.`,
    );
  }
}
