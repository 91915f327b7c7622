/**
 * The program and the arguments with which to run npm. On Windows, npm is a batch file, which only the command interpreter can start.
 * @param {readonly string[]} args
 * @param {string} platform
 * @returns {[program: string, words: string[]]}
 */
export function npmCommand(args, platform = process.platform) {
  return platform === 'win32' ? ['cmd.exe', ['/d', '/c', 'npm', ...args]] : ['npm', [...args]];
}
