/** Mutations of the installer of the archives. */

import type { Mutation } from './mutation.ts';

const installer = {
  file: 'deploy/install-package.sh',
  tests: ['test/deploy/install-package.test.ts'],
} as const;

export const installationMutations: readonly Mutation[] = [
  {
    ...installer,
    name: 'installation-checks-the-processor',
    guarantee:
      'an archive for another processor does not replace the program, even where it runs under emulation',
    find: '[ "$needed" = "$present" ] ||',
    replace: 'true ||',
  },
  {
    ...installer,
    name: 'installation-tries-the-program',
    guarantee: 'an archive whose Node cannot run does not replace the program',
    find: '  check_runs\n',
    replace: '',
  },
  {
    ...installer,
    name: 'installation-restores-the-program',
    guarantee: 'an interrupted installation puts the previous program back',
    find: 'mv "$work/previous" "$folder"',
    replace: 'true',
  },
];
