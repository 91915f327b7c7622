/** Flattens the tree of commands into what a shell needs for completion. It lists what `--help` lists. */

import type { Command } from 'commander';

/** What to offer for a value: paths, or a list of words, which is empty for free text. */
export type Values = 'files' | 'folders' | readonly string[];

export interface OptionEntry {
  /** Such as `-c` and `--config`. */
  readonly flags: readonly string[];
  readonly description: string;
  /** Undefined if the option takes no value. */
  readonly values: Values | undefined;
}

export interface CommandEntry {
  /** Empty for the program itself, and otherwise such as `/user/add`. */
  readonly path: string;
  readonly subcommands: readonly { readonly name: string; readonly description: string }[];
  readonly options: readonly OptionEntry[];
  /** For the first argument. No command has further arguments of a kind that can be completed. */
  readonly values: Values;
}

export function listCommands(command: Command, path = ''): readonly CommandEntry[] {
  const help = command.createHelp();
  const subcommands = help.visibleCommands(command);
  const [argument] = command.registeredArguments;
  const entry: CommandEntry = {
    path,
    subcommands: subcommands.map((each) => ({
      name: each.name(),
      description: summarise(each.description()),
    })),
    options: help.visibleOptions(command).map(({ short, long, flags, description, argChoices }) => {
      const [, placeholder] = /[<[](.*)[>\]]/.exec(flags) ?? [];
      return {
        flags: [short, long].filter((flag) => flag !== undefined),
        description: summarise(description),
        values: placeholder === undefined ? undefined : (argChoices ?? chooseValues(placeholder)),
      };
    }),
    values: argument?.argChoices ?? chooseValues(argument?.name() ?? ''),
  };
  const names = command.commands.map((each) => each.name());
  return [
    entry,
    ...subcommands.flatMap((each) =>
      each.name() === 'help'
        ? [{ path: `${path}/help`, subcommands: [], options: [], values: names }]
        : listCommands(each, `${path}/${each.name()}`),
    ),
  ];
}

function chooseValues(placeholder: string): Values {
  if (placeholder === 'file' || placeholder === 'path') return 'files';
  return placeholder === 'folder' ? 'folders' : [];
}

/** The first clause, which fits beside a name in a menu. */
function summarise(description: string): string {
  return description.replace(/(?:[;.] | \(default)[^]*/, '');
}
