/** The machines on which the commands in the operations manual run: emulated ones, or real ones that the caller names. */

import { execFile } from 'node:child_process';
import { promisify } from 'node:util';

import { waitTimeoutMs } from '../wait-timeout.ts';

/** The machine from which an operator reaches the others. */
export const admin = 'admin';
export const applicationMachine = 'app-1';

/** All machines start without Node and npm. The one of the application has HAProxy. */
export interface Machines {
  hostOf(id: string): string;
  /** Runs shell commands as root in the home directory, and returns their output. Rejects as soon as a command fails. */
  run(id: string, commands: string): Promise<string>;
  read(id: string, path: string): string;
  /** A path that this process can open, with the present content of a machine's file. */
  download(id: string, path: string): string;
  upload(id: string, paths: { readonly from: string; readonly to: string }): void;
  /** Installs Node and npm. */
  installNode(id: string): Promise<void>;
  removeNode(id: string): Promise<void>;
  /** Makes a machine unreachable for good. */
  lose(id: string): Promise<void>;
  /** The last lines that each machine has logged. */
  logs(): string;
}

/** Creates the machines with these ids, and the admin machine. The manual gives the nth of them the address 10.0.0.n. */
export type MachineFactory = (ids: readonly string[]) => Machines;

/** Kills a machine's node, and keeps systemd from restarting it. */
export const killNode = 'systemctl kill --signal KILL mini-dynamo; systemctl stop mini-dynamo';

/** Kills a machine's node, and removes its configuration, its data and the program. */
export const wipeMachine = `${killNode}
systemctl disable mini-dynamo
rm -r /etc/mini-dynamo /etc/systemd/system/mini-dynamo.service /var/lib/mini-dynamo*
rm -rf store-? mini-dynamo*.tgz /usr/local/bin/mini-dynamo /usr/local/lib/node_modules/mini-dynamo`;

export async function readMainPid(machines: Machines, id: string, unit = 'mini-dynamo'): Promise<string> {
  return (await machines.run(id, `systemctl show --property MainPID --value ${unit}`)).trim();
}

/** Runs `commands` by a program that gives them a shell on machine `id`. */
export async function runOnMachine(
  [program = '', ...words]: readonly string[],
  { id, commands, env }: { readonly id: string; readonly commands: string; readonly env: NodeJS.ProcessEnv },
): Promise<string> {
  try {
    return (await promisify(execFile)(program, words, { env, timeout: 2 * waitTimeoutMs })).stdout;
  } catch (error) {
    const { stdout = '', stderr = '' } = error as { readonly stdout?: string; readonly stderr?: string };
    throw new Error(`failed on ${id}:\n${commands}\n${stdout}${stderr}`, { cause: error });
  }
}
