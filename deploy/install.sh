#!/bin/sh
# Installs the node of this folder as a service, and starts it. `mini-dynamo init` puts this script into each machine's folder.
#
#   sh install.sh [mini-dynamo.tgz]     as root; the package is not needed where it is installed already
#
# On a machine that has the node already, it replaces the certificate and its key, and keeps all other files.
set -eu
umask 022
# Where systemd looks for programs.
service_path=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
PATH=$PATH:$service_path
config=/etc/mini-dynamo
# init fills in the machine's IP address, unless it goes by a host name.
host=
wrong_machine='If the wrong folder was installed, see docs/operations/runbooks.md#undo-an-installation-on-the-wrong-machine'

fail() {
  echo "$*" >&2
  exit 1
}

# keep FILE FOLDER GROUP MODE [ADVICE]
keep() {
  if [ ! -e "$2/$1" ]; then
    install -g "$3" -m "$4" "$1" "$2/$1"
  elif ! cmp -s "$1" "$2/$1"; then
    echo "$2/$1 differs from $PWD/$1, and is kept.${5:+ $5}"
  fi
}

# service_finds PROGRAM
service_finds() (
  PATH=$service_path
  command -v "$1" > /dev/null
)

# A package contains its installer.
install_package() {
  installer=$(tar -xzOf "$package" package/deploy/install-package.sh 2> /dev/null) ||
    fail "$package is truncated or corrupt, or is older than release 0.11.0. Download or copy it again. Nothing was changed."
  sh -c "$installer" install-package.sh "$package"
}

# Prints the Node that the service runs: the archive's, or else the machine's.
find_node() {
  program=$(PATH=$service_path && command -v mini-dynamo) && program=$(realpath "$program") || program=
  if [ -x "${program%/bin/*}/runtime/bin/node" ]; then echo "${program%/bin/*}/runtime/bin/node"; else echo node; fi
}

# If Node was unpacked in a folder such as /opt/node, npm installs programs there, where systemd does not look.
link_program() {
  link=/usr/local/bin/mini-dynamo
  ! service_finds mini-dynamo || return 0
  program=$(npm prefix --global 2> /dev/null)/bin/mini-dynamo && [ -x "$program" ] && ! [ "$program" -ef "$link" ] || return 0
  ln -sf "$program" "$link"
  echo "Linked $link to $program."
}

# Whether the node has to listen on an IP address that this machine lacks.
lacks_address() {
  [ -n "$host" ] && grep -qF "$host" "$config/nodes.json" && ! grep -qrse --listen /etc/systemd/system/mini-dynamo.service* &&
    ! "$node" -e 'net.createServer().listen(0, process.argv[1], () => process.exit())' "$host" 2> /dev/null
}

[ "$(id -u)" = 0 ] || fail 'Run this as root.'
package=${1:+$(realpath "$1")}
cd "$(dirname "$0")"
pair=$(basename ./*.key .key)
name=${pair%.node}
[ -f "$pair.crt" ] || fail "$PWD is not the folder of a machine."
if [ -e "$config/ca.crt" ]; then
  [ -e "$config/$pair.key" ] || fail "$config belongs to another node than $name. $wrong_machine"
  grep -qF -e "$(sed -n 2p ca.crt)" "$config/ca.crt" ||
    fail "$config/ca.crt lacks the CA of this folder. To replace the CA, see docs/operations/runbooks.md#replace-the-ca. $wrong_machine"
fi

[ -z "$package" ] || install_package
node=$(find_node)
[ "$node" != node ] || link_program
command -v mini-dynamo > /dev/null || fail "mini-dynamo is not installed: run sh $0 mini-dynamo.tgz"
service_finds "$node" || grep -qrs PATH= /etc/systemd/system/mini-dynamo.service* mini-dynamo.service ||
  echo 'Warning: systemd will not find node. Install Node outside /root and /home, and link node and npm into /usr/local/bin.' >&2
case $node in /root/* | /home/*)
  echo "Warning: the service cannot read ${node%/runtime/*}. Remove it and its links, and run this again." >&2 ;;
esac
id mini-dynamo > /dev/null 2>&1 || useradd --system --user-group --no-create-home --shell /usr/sbin/nologin mini-dynamo

mkdir -p "$config"
install -g mini-dynamo -m 640 "$pair.key" "$pair.crt" "$config"
keep nodes.json "$config" mini-dynamo 640
keep users.json "$config" mini-dynamo 640 'The installed users stay: to change them, see docs/operations/runbooks.md#add-a-user'
keep admin.env "$config" root 600
keep ca.crt "$config" root 644
keep mini-dynamo.service /etc/systemd/system root 644

systemctl daemon-reload
if systemctl is-active --quiet mini-dynamo; then
  systemctl reload mini-dynamo
else
  systemctl enable --now mini-dynamo
fi

tries=0
until mini-dynamo health --in /var/lib/mini-dynamo > /dev/null 2>&1; do
  tries=$((tries + 1))
  if [ "$tries" = 5 ] && lacks_address; then
    fail "$name cannot start, because this machine does not have the address $host. $wrong_machine"
  fi
  if [ "$tries" -ge 120 ] || systemctl is-failed --quiet mini-dynamo; then
    mini-dynamo health --in /var/lib/mini-dynamo >&2 || true
    fail "$name is not healthy. The reason is in: journalctl --unit mini-dynamo"
  fi
  sleep 1
done
echo "$name is running."
