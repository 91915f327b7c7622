/** `mini-dynamo completion <shell>`: prints a script that completes the commands, their options and their arguments. */

import { Argument, Command } from 'commander';

import { printLine } from '../../program/terminal.ts';
import { listCommands } from '../completion/command-table.ts';
import { scriptFormatters } from '../completion/shell-scripts.ts';
import { withExamples } from '../options/command-options.ts';

export const completionCommand = withExamples(
  new Command('completion')
    .description('print a script for tab completion in bash, zsh or fish')
    .addArgument(new Argument('<shell>', 'the shell').choices(Object.keys(scriptFormatters)))
    .action((shell: keyof typeof scriptFormatters, _: unknown, command: Command) =>
      printLine(scriptFormatters[shell](listCommands(command.parent ?? command))),
    ),
  [
    ['completion bash > ~/.local/share/bash-completion/completions/mini-dynamo', ''],
    ['completion zsh > "${fpath[1]}/_mini-dynamo"', ''],
    ['completion fish > ~/.config/fish/completions/mini-dynamo.fish', ''],
  ],
);
