/** The root command and its subcommands, grouped as in its help. */

import { Command } from 'commander';

import { packageVersion } from '../../program/version.ts';

/** A command's line in the root help, and the loader of its definition. `usage` is its name, followed by its arguments. */
type Subcommand = readonly [usage: string, summary: string, load: () => Promise<Command>];

/** Printed after every usage error. */
const helpHint = '(--help lists the allowed options and arguments)';

/** The commands, by help heading. Modules are imported on demand, because loading all of them takes longer than most commands run. */
const subcommandsByHeading: Readonly<Record<string, readonly Subcommand[]>> = {
  'A cluster on this machine:': [
    ['dev', 'run a temporary cluster in the foreground', async () => (await import('./dev.ts')).devCommand],
    ['up', 'start all nodes in the background', async () => (await import('./up.ts')).upCommand],
    ['down [ids...]', 'stop nodes cleanly', async () => (await import('./down.ts')).downCommand],
    ['ps', 'list the nodes and their processes', async () => (await import('./ps.ts')).psCommand],
    [
      'logs [ids...]',
      'show the logs of background nodes',
      async () => (await import('./logs.ts')).logsCommand,
    ],
    ['kill <ids...>', 'kill nodes, to simulate a crash', async () => (await import('./down.ts')).killCommand],
    [
      'start <ids...>',
      'start nodes in the background',
      async () => (await import('./start.ts')).startCommand,
    ],
    [
      'restart [ids...]',
      'restart nodes, optionally without downtime',
      async () => (await import('./restart.ts')).restartCommand,
    ],
  ],
  'Keys and values:': [
    ['put <key> [value]', 'store a value', async () => (await import('./keys.ts')).putCommand],
    ['get <key>', 'print a value', async () => (await import('./keys.ts')).getCommand],
    ['delete <key>', 'delete a value', async () => (await import('./keys.ts')).deleteCommand],
    ['keys [prefix]', 'list keys', async () => (await import('./keys.ts')).keysCommand],
  ],
  'Diagnostics:': [
    ['health [ids...]', 'check the health of nodes', async () => (await import('./health.ts')).healthCommand],
    [
      'status',
      'show each node, any problems and their remedies',
      async () => (await import('./status.ts')).statusCommand,
    ],
    ['why <key>', "show each replica's version of a key", async () => (await import('./why.ts')).whyCommand],
    [
      'smoke',
      'test the cluster with puts, gets and deletes',
      async () => (await import('./smoke.ts')).smokeCommand,
    ],
    [
      'demo',
      'run failure scenarios on temporary clusters',
      async () => (await import('./demo.ts')).demoCommand,
    ],
  ],
  'Maintenance:': [
    ['repair [ids...]', 'run anti-entropy now', async () => (await import('./maintenance.ts')).repairCommand],
    [
      'scrub [ids...]',
      'verify all records, and repair corrupt ones',
      async () => (await import('./maintenance.ts')).scrubCommand,
    ],
    [
      'compact [ids...]',
      'free disk space now',
      async () => (await import('./maintenance.ts')).compactCommand,
    ],
    ['user', 'add, remove or list users', async () => (await import('./user.ts')).userCommand],
  ],
  'Backup and migration:': [
    ['backup <folder>', 'take an online backup', async () => (await import('./backup.ts')).backupCommand],
    [
      'restore [folder] [ids...]',
      'undo a mistake, or restore a backup',
      async () => (await import('./restore.ts')).restoreCommand,
    ],
    [
      'export [file]',
      'write keys and values as JSON Lines',
      async () => (await import('./export.ts')).exportCommand,
    ],
    [
      'import [file]',
      'read JSON Lines, Redis commands, RDB or AOF',
      async () => (await import('./import.ts')).importCommand,
    ],
    [
      'follow <server>',
      'replicate a running Redis or Valkey server',
      async () => (await import('./follow.ts')).followCommand,
    ],
  ],
  'Membership and settings:': [
    ['members', 'list the members', async () => (await import('./members.ts')).membersCommand],
    ['plan', 'show the planned membership change', async () => (await import('./members.ts')).planCommand],
    [
      'apply <version>',
      'apply the planned membership change',
      async () => (await import('./members.ts')).applyCommand,
    ],
    [
      'cancel',
      'discard or revert the planned change',
      async () => (await import('./members.ts')).cancelCommand,
    ],
    ['leave <ids...>', 'plan to decommission nodes', async () => (await import('./members.ts')).leaveCommand],
    [
      'remove <ids...>',
      'plan to remove nodes that are permanently down',
      async () => (await import('./members.ts')).removeCommand,
    ],
    [
      'replace <old> <new>',
      'plan to replace a node with a new one',
      async () => (await import('./members.ts')).replaceCommand,
    ],
    [
      'set <id>',
      "plan to change a node's weight or zone",
      async () => (await import('./members.ts')).setCommand,
    ],
    [
      'settings',
      'show or change the cluster-wide settings',
      async () => (await import('./settings.ts')).settingsCommand,
    ],
    ['upgrade', 'finalize a manual upgrade', async () => (await import('./members.ts')).upgradeCommand],
    ['regions', 'list, add or remove regions', async () => (await import('./regions.ts')).regionsCommand],
  ],
  'In production:': [
    [
      'init <folder> [machines...]',
      'write the files that each machine needs',
      async () => (await import('./init.ts')).initCommand,
    ],
    ['serve', 'run one node in the foreground', async () => (await import('./serve.ts')).serveCommand],
  ],
  'Simulation:': [
    [
      'simulate',
      'check the guarantees in a simulated cluster',
      async () => (await import('./simulate.ts')).simulateCommand,
    ],
  ],
  'Shell:': [
    [
      'completion <shell>',
      'print a script for tab completion',
      async () => (await import('./completion.ts')).completionCommand,
    ],
  ],
};

const subcommands = Object.entries(subcommandsByHeading).flatMap(([heading, rows]) =>
  rows.map(([usage, summary, load]) => ({ heading, name: usage.split(' ')[0], usage, summary, load })),
);

/** Creates the root command for a command line. If that names no subcommand, as `--help` and `--version` do, none is loaded. */
export async function createProgramFor(commandLine: readonly string[]): Promise<Command> {
  const [first, second] = commandLine;
  if (subcommands.some(({ name }) => name !== undefined && commandLine.includes(name)))
    return await createProgram(first === 'help' ? second : first);
  const root = createRoot();
  for (const { heading, usage, summary } of subcommands)
    root.command(usage).summary(summary).helpGroup(heading);
  return root;
}

/**
 * Creates the root command. If `commandName` names a subcommand, only that subcommand is loaded; otherwise all are. The root command throws
 * `CommanderError` instead of exiting.
 */
export async function createProgram(commandName?: string): Promise<Command> {
  const root = createRoot();
  // `regions` and its subcommands have options with the same names. Positional parsing assigns each option to the command that it follows.
  if (commandName === 'regions') root.enablePositionalOptions();
  // `completion` describes all commands.
  const matching = subcommands.filter(({ name }) => name === commandName && name !== 'completion');
  for (const { heading, summary, load } of matching.length > 0 ? matching : subcommands) {
    root.addCommand((await load()).summary(summary).helpGroup(heading));
  }
  for (const command of root.commands.flatMap((group) => [group, ...group.commands]))
    throwInsteadOfExit(command);
  return root;
}

function createRoot(): Command {
  const root = new Command('mini-dynamo')
    .description('A leaderless, replicated key-value store.')
    .version(packageVersion(), '-v, --version')
    .configureHelp({ showGlobalOptions: false })
    .helpCommand('help [command]', 'describe a command with its options and examples')
    .addHelpText(
      'after',
      '\nExit codes: 0 success, 1 failure, 2 invalid arguments, configuration or data.\n' +
        '\nFirst steps:\n' +
        '  $ mini-dynamo up\n' +
        '  $ mini-dynamo put greeting hello\n' +
        '  $ mini-dynamo get greeting',
    );
  throwInsteadOfExit(root);
  return root;
}

function throwInsteadOfExit(command: Command): void {
  command.exitOverride().showHelpAfterError(helpHint);
}
