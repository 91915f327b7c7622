/** The root command and its subcommands, grouped as in its help. */

import { Command } from 'commander';

import { packageVersion } from '../../program/version.ts';

type CommandLoader = () => Promise<Command>;

/** Printed after every usage error. */
const helpHint = '(--help lists the allowed options and arguments)';

/** The command loaders, by help heading and command name. Modules are imported on demand, so that `mini-dynamo health` starts quickly. */
const loadersByHeading: Readonly<Record<string, Readonly<Record<string, CommandLoader>>>> = {
  'A cluster on this machine:': {
    dev: async () => (await import('./dev.ts')).devCommand,
    up: async () => (await import('./up.ts')).upCommand,
    down: async () => (await import('./down.ts')).downCommand,
    ps: async () => (await import('./ps.ts')).psCommand,
    logs: async () => (await import('./logs.ts')).logsCommand,
    kill: async () => (await import('./down.ts')).killCommand,
    start: async () => (await import('./start.ts')).startCommand,
    restart: async () => (await import('./restart.ts')).restartCommand,
  },
  'Keys and values:': {
    put: async () => (await import('./keys.ts')).putCommand,
    get: async () => (await import('./keys.ts')).getCommand,
    delete: async () => (await import('./keys.ts')).deleteCommand,
    keys: async () => (await import('./keys.ts')).keysCommand,
  },
  'Diagnostics:': {
    health: async () => (await import('./health.ts')).healthCommand,
    status: async () => (await import('./status.ts')).statusCommand,
    why: async () => (await import('./why.ts')).whyCommand,
    smoke: async () => (await import('./smoke.ts')).smokeCommand,
    demo: async () => (await import('./demo.ts')).demoCommand,
  },
  'Maintenance:': {
    repair: async () => (await import('./maintenance.ts')).repairCommand,
    scrub: async () => (await import('./maintenance.ts')).scrubCommand,
    compact: async () => (await import('./maintenance.ts')).compactCommand,
    user: async () => (await import('./user.ts')).userCommand,
  },
  'Backup and migration:': {
    backup: async () => (await import('./backup.ts')).backupCommand,
    restore: async () => (await import('./restore.ts')).restoreCommand,
    export: async () => (await import('./export.ts')).exportCommand,
    import: async () => (await import('./import.ts')).importCommand,
    follow: async () => (await import('./follow.ts')).followCommand,
  },
  'Membership and settings:': {
    members: async () => (await import('./members.ts')).membersCommand,
    plan: async () => (await import('./members.ts')).planCommand,
    apply: async () => (await import('./members.ts')).applyCommand,
    cancel: async () => (await import('./members.ts')).cancelCommand,
    leave: async () => (await import('./members.ts')).leaveCommand,
    remove: async () => (await import('./members.ts')).removeCommand,
    replace: async () => (await import('./members.ts')).replaceCommand,
    set: async () => (await import('./members.ts')).setCommand,
    settings: async () => (await import('./settings.ts')).settingsCommand,
    upgrade: async () => (await import('./members.ts')).upgradeCommand,
    regions: async () => (await import('./regions.ts')).regionsCommand,
  },
  'In production:': {
    init: async () => (await import('./init.ts')).initCommand,
    serve: async () => (await import('./serve.ts')).serveCommand,
  },
  'Simulation:': {
    simulate: async () => (await import('./simulate.ts')).simulateCommand,
  },
  'Shell:': {
    completion: async () => (await import('./completion.ts')).completionCommand,
  },
};

/**
 * Creates the root command. If `commandName` names a subcommand, only that subcommand is loaded; otherwise all are. The root command throws
 * `CommanderError` instead of exiting.
 */
export async function createProgram(commandName?: string): Promise<Command> {
  const root = new Command('mini-dynamo')
    .description('A leaderless, replicated key-value store.')
    .version(packageVersion(), '-v, --version')
    .configureHelp({ showGlobalOptions: false })
    .showHelpAfterError(helpHint)
    .helpCommand('help [command]', 'describe a command with its options and examples')
    .addHelpText(
      'after',
      '\nExit codes: 0 success, 1 failure, 2 invalid arguments, configuration or data.\n' +
        '\nFirst steps:\n' +
        '  $ mini-dynamo up\n' +
        '  $ mini-dynamo put greeting hello\n' +
        '  $ mini-dynamo get greeting',
    );
  // `regions` and its subcommands have options with the same names. Positional parsing assigns each option to the command that it follows.
  if (commandName === 'regions') root.enablePositionalOptions();
  const subcommands = Object.entries(loadersByHeading).flatMap(([heading, commands]) =>
    Object.entries(commands).map(([name, load]) => ({ heading, name, load })),
  );
  // `completion` describes all commands.
  const matching = subcommands.filter(({ name }) => name === commandName && name !== 'completion');
  for (const { heading, load } of matching.length > 0 ? matching : subcommands) {
    root.addCommand((await load()).helpGroup(heading));
  }
  for (const command of [root, ...root.commands, ...root.commands.flatMap((group) => group.commands)]) {
    throwInsteadOfExit(command);
  }
  return root;
}

function throwInsteadOfExit(command: Command): void {
  command.exitOverride().showHelpAfterError(helpHint);
}
