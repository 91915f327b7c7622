/**
 * Writes the command table as completion scripts. A script never runs the program, so completion is instant and contacts no node.
 *
 * All three work alike: they follow the words before the cursor to the path of a command, such as `/user/add`, and offer what it takes.
 *
 * The package `@bomb.sh/tab` is not used, because it has not reached version 1.0.
 */

import type { CommandEntry, OptionEntry, Values } from './command-table.ts';

export const scriptFormatters = { bash: formatBash, zsh: formatZsh, fish: formatFish } as const;

/** Needs neither the bash-completion package nor a bash newer than 3.2, which has no `compopt`, and so offers files for all free text. */
function formatBash(commands: readonly CommandEntry[]): string {
  const offer = (values: Values): string =>
    typeof values === 'string' ? `kind=${values}` : `words=${quote(values.join(' '))}`;
  const valueCases = commands.flatMap(({ path, options }) =>
    options.flatMap(({ flags, values }) =>
      values === undefined
        ? []
        : `    ${flags.map((flag) => `${path}:${flag}`).join('|')}) ${offer(values)} ;;`,
    ),
  );
  const commandCases = commands.map(({ path, subcommands, options, values }) => {
    const flags = quote(options.flatMap((option) => option.flags).join(' '));
    const words = subcommands.length > 0 ? subcommands.map(({ name }) => name) : values;
    return `    ${path}:*) flags=${flags} ${offer(words)} ;;`;
  });
  return `_mini_dynamo() {
  local current=\${COMP_WORDS[COMP_CWORD]} previous=\${COMP_WORDS[COMP_CWORD-1]} command= word kind= words= flags=
  for word in "\${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
    case $command/$word in ${listPaths(commands).join('|')}) command=$command/$word ;; esac
  done
  # Bash splits --option=value into three words.
  if [[ $current == = ]]; then current=; elif [[ $previous == = ]]; then previous=\${COMP_WORDS[COMP_CWORD-2]}; fi
  case $command:$previous in
${[...valueCases, ...commandCases].join('\n')}
  esac
  if [[ $current == -* ]]; then kind= words=$flags; fi
  COMPREPLY=()
  for word in $words; do
    if [[ $word == "$current"* ]]; then COMPREPLY+=("$word"); fi
  done
  case $kind in
    files) ;;
    folders) compopt +o default -o dirnames ;;
    *) compopt +o default ;;
  esac 2>/dev/null
  return 0
}
complete -o default -F _mini_dynamo mini-dynamo`;
}

/** Works both as a file in `fpath` and when it is sourced. */
function formatZsh(commands: readonly CommandEntry[]): string {
  const action = (values: Values): string => {
    if (typeof values === 'string') return values === 'files' ? '_files' : '_files -/';
    return `( ${values.join(' ')} )`;
  };
  const formatOption = ({ flags, description, values }: OptionEntry): readonly string[] =>
    flags.map((flag) => {
      const help = `[${description.replaceAll(/[[\]:\\]/g, String.raw`\$&`)}]`;
      if (values === undefined) return flag + help;
      return `*${flag}${flag.startsWith('--') ? '=' : '+'}${help}:value:${action(values)}`;
    });
  const cases = commands.flatMap(({ path, subcommands, options, values }) => {
    const specs = [
      ...options.flatMap(formatOption),
      subcommands.length > 0 ? '*: :->commands' : `*:argument:${action(values)}`,
    ];
    const names = subcommands.map(({ name, description }) => `${name}:${description}`);
    return [
      `    ${quote(path)})`,
      `      specs=(${specs.map(quote).join('\n        ')})`,
      `      subcommands=(${names.map(quote).join('\n        ')}) ;;`,
    ];
  });
  return `#compdef mini-dynamo
_mini-dynamo() {
  local command= curcontext=$curcontext state state_descr line
  local -a specs subcommands
  local -A opt_args
  while (( CURRENT > 2 )); do
    case $command/$words[2] in
      ${listPaths(commands).join('|')}) command=$command/$words[2]; shift words; (( CURRENT-- )) ;;
      *) break ;;
    esac
  done
  case $command in
${cases.join('\n')}
  esac
  _arguments -C -S : $specs && return
  [[ $state == commands ]] && _describe command subcommands
}
if [[ $funcstack[1] == _mini-dynamo ]]; then _mini-dynamo "$@"; else compdef _mini-dynamo mini-dynamo; fi`;
}

function formatFish(commands: readonly CommandEntry[]): string {
  const quoteFish = (text: string): string => `'${text.replaceAll(/['\\]/g, String.raw`\$&`)}'`;
  const offer = (values: Values): string => {
    if (values === 'files') return '-F';
    return `-f -a ${quoteFish(values === 'folders' ? '(__fish_complete_directories)' : values.join(' '))}`;
  };
  const lines = commands.flatMap(({ path, subcommands, options, values }) =>
    [
      offer(values),
      ...subcommands.map(({ name, description }) => `-a ${name} -d ${quoteFish(description)}`),
      ...options.map((option) =>
        [
          ...option.flags.map((flag) =>
            flag.startsWith('--') ? `-l ${flag.slice(2)}` : `-s ${flag.slice(1)}`,
          ),
          ...(option.values === undefined ? [] : ['-r', offer(option.values)]),
          `-d ${quoteFish(option.description)}`,
        ].join(' '),
      ),
    ].map((rule) => `complete -c mini-dynamo -n '__mini_dynamo_is "${path}"' ${rule}`),
  );
  return `function __mini_dynamo_is
  set -l command ''
  for word in (commandline -opc)[2..-1]
    contains -- "$command/$word" ${listPaths(commands).join(' ')}; and set command "$command/$word"
  end
  test "$command" = "$argv[1]"
end
complete -c mini-dynamo -e
${lines.join('\n')}`;
}

function listPaths(commands: readonly CommandEntry[]): readonly string[] {
  return commands.map(({ path }) => path).filter((path) => path !== '');
}

/** Quotes a word for bash and zsh. */
function quote(text: string): string {
  return `'${text.replaceAll("'", String.raw`'\''`)}'`;
}
