/** `install.sh` in a mount namespace with its own `/etc` and `/usr/local`. Stand-ins replace npm, systemd and the package. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { runInMountNamespace, withoutMountNamespace } from '../support/mount-namespace.ts';

const skip = withoutMountNamespace();

const script = `
  cp "$DEPLOY/install.sh" .
  mount -t tmpfs tmpfs /etc
  mkdir -p /etc/systemd/system /usr/local/bin
  echo mini-dynamo:x:0:0::/: > /etc/passwd
  echo root:x:0: > /etc/group
  echo mini-dynamo:x:0: >> /etc/group
  ln -s /bin/true /usr/local/bin/node
  ln -s /bin/true /usr/local/bin/systemctl
  echo 'if [ $1 = prefix ]; then echo "$PREFIX"; else install -D /bin/true "$PREFIX/bin/mini-dynamo"; fi' > /usr/local/bin/npm
  chmod +x /usr/local/bin/npm
  for file in a.key a.crt ca.crt nodes.json users.json admin.env mini-dynamo.service; do echo first > $file; done
  mkdir -p package/deploy
  echo 'npm install --global "$1"' > package/deploy/install-package.sh
  tar -czf package.tgz package

  PREFIX=/usr/local/node-22 sh install.sh package.tgz
  PREFIX=/usr/local/node-24 PATH=/usr/local/node-24/bin:$PATH sh install.sh package.tgz
  readlink /usr/local/bin/mini-dynamo
  rm -r /usr/local/node-22
  PREFIX=/usr/local/node-24 PATH=/usr/local/node-24/bin:$PATH sh install.sh package.tgz
  echo second > users.json
  sh install.sh
  readlink /usr/local/bin/mini-dynamo
  cat /etc/mini-dynamo/users.json
`;

test(
  'install.sh links the program only where systemd finds none, and keeps installed users',
  { skip },
  async (context) => {
    const stdout = await runInMountNamespace(context, script);
    assert.doesNotMatch(stdout, /Warning|not found/);
    assert.match(stdout, /^Linked .*node-22.*\na is running\./);
    assert.match(stdout, /^\/usr\/local\/node-22\/bin\/mini-dynamo\nLinked .*node-24/m);
    assert.match(stdout, /users\.json, and is kept\. The installed users stay/);
    assert.ok(stdout.endsWith('\n/usr/local/node-24/bin/mini-dynamo\nfirst\n'), stdout);
  },
);
