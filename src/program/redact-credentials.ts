/** Keeps credentials out of error messages, which often end up in the logs of jobs. */

/** A URL's scheme, and all that precedes its last `@`. A password that was not percent-encoded may contain any character. */
const userInfoPattern = /^([a-z][a-z\d+.-]*:\/\/)?.*(@|%40)/is;

/** An address or URL that could not be parsed, without its user name, password, query and tokens. */
export function redactAddress(text: string): string {
  return redactTokens(text.replace(userInfoPattern, '$1…$2').replace(/\?.+/s, '?…'));
}

/** A message about a command line that was refused. Such a message quotes an argument, or the value of an option. */
export function redactUsageError(message: string, args: readonly string[]): string {
  // Commander lists all operands if there are too many, and a misplaced one may be a password or a value.
  const withoutOperands = message.replace(/^(error: too many arguments.*? but got \d+): .*/s, '$1.\n');
  return args.reduce((text, arg) => {
    const [, option = '', value = ''] = /^(--[^=]+=|-[^-](?=.*:))?(.*)$/s.exec(arg) ?? [];
    // The value of a mistyped option, such as `--password=…`, may be anything.
    const redacted = option === '' ? text : text.replaceAll(`'${arg}'`, () => `'${option}…'`);
    return redacted.replaceAll(`'${value}'`, () => `'${redactAddress(value)}'`);
  }, withoutOperands);
}

/** Any other message of a command. It may repeat a URL that was given in place of a file or a machine. */
export function redactFailure(message: string, args: readonly string[]): string {
  return args.reduce((text, arg) => {
    const [, userInfo] = /:\/\/([^/:]*:.*)@/s.exec(arg) ?? [];
    return userInfo === undefined ? text : text.replaceAll(`${userInfo}@`, '…@');
  }, redactTokens(message));
}

function redactTokens(text: string): string {
  return text.replaceAll(/mdt_[\w-]{43}/g, 'mdt_…');
}
