#!/bin/sh
# Installs proxy.cfg and ca.crt as the service mini-dynamo-proxy. `mini-dynamo init` puts this script into the cluster's folder.
#
#   sh install-proxy.sh HOST...     on these machines, over ssh as root
#   sh install-proxy.sh             on this machine, as root
#
# Run it again after either file has changed. It then restarts the proxy, whose clients reconnect. It touches no other HAProxy.
set -eu
umask 022
PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin
service=mini-dynamo-proxy
config=/etc/$service

fail() {
  printf '%s\n' "$*" >&2
  exit 1
}

# install_remotely HOST
install_remotely() {
  case $1 in *:*) target="root@[$1]" ;; *) target="root@$1" ;; esac
  copy=.$service.$$
  ssh "root@$1" mkdir -p "$copy" &&
    scp install-proxy.sh proxy.cfg ca.crt "$service.service" "$target:$copy" &&
    ssh "root@$1" "sh $copy/install-proxy.sh; status=\$?; rm -r $copy; exit \$status"
}

# Drops the byte-order mark and the CRs of an editor on Windows, and ends the last line.
normalize() {
  LC_ALL=C sed "1s/^$(printf '\357\273\277')//" "$1" | tr -d '\r' | grep -a ''
}

# Whether a node replies through the proxy. QUIT needs no login.
reaches_node() {
  timeout 5 bash -c 'exec 3<> "/dev/tcp/$0/$1" && printf "QUIT\r\n" >&3 && head -n 1 <&3' "${address%:*}" "${address##*:}" 2> /dev/null |
    grep -q '^+OK'
}

explain_selinux() {
  [ "$(getenforce 2> /dev/null)" = Enforcing ] || return 0
  printf '\n%s' 'SELinux is enforcing, and probably keeps HAProxy from connecting to the nodes. See docs/operations/one-url.md#selinux'
}

cd "$(dirname "$0")"
[ ! -e proxy.cfg.new ] || echo 'Warning: proxy.cfg is out of date. Repeat your edits in proxy.cfg.new, and rename it to proxy.cfg.' >&2
if [ $# != 0 ]; then
  for host in "$@"; do
    case $host in -*) fail "Usage: sh $0 [HOST...]" ;; esac
    echo "Installing the proxy on $host."
    install_remotely "${host#root@}" || fail "The installation stopped at $host. Fix the error above, and run this script again."
  done
  exit
fi

[ "$(id -u)" = 0 ] || fail 'Run this as root.'
command -v haproxy > /dev/null || fail 'HAProxy 2.4 or newer is not installed. On Debian or Ubuntu, run: apt-get install haproxy'
staged=$(mktemp -d)
trap 'rm -r "$staged"' EXIT
for file in proxy.cfg ca.crt; do normalize "$file" > "$staged/$file"; done
haproxy -c -f "$staged/proxy.cfg" > /dev/null || fail 'HAProxy refuses proxy.cfg, which needs version 2.4 or newer. Nothing was changed.'

if [ -e "$config/ca.crt" ]; then
  # The first line of a certificate has its random serial number.
  sed -n '/BEGIN CERTIFICATE/{n;p;}' "$staged/ca.crt" | grep -qFf - "$config/ca.crt" ||
    fail "The installed proxy trusts another CA, so it may serve another cluster. To replace it, delete $config/ca.crt."
fi
if [ -e "$config/proxy.cfg" ] && ! cmp -s "$config/proxy.cfg" "$config/proxy.cfg.installed" && ! cmp -s "$config/proxy.cfg" "$staged/proxy.cfg"; then
  fail "$config/proxy.cfg was edited on this machine. Repeat the edit in the cluster's proxy.cfg, and delete the installed file. Nothing was changed."
fi

id "$service" > /dev/null 2>&1 || useradd --system --user-group --no-create-home --shell /usr/sbin/nologin "$service"
mkdir -p "$config"
# A file remembers that a restart is due, in case this run is interrupted.
pending=$config/restart-pending
cmp -s "$staged/proxy.cfg" "$config/proxy.cfg.installed" && cmp -s "$staged/ca.crt" "$config/ca.crt" && [ -e "$config/proxy.cfg" ] || touch "$pending"
install -m 644 "$staged/proxy.cfg" "$staged/ca.crt" "$config"
install -m 644 "$staged/proxy.cfg" "$config/proxy.cfg.installed"
[ -e "/etc/systemd/system/$service.service" ] || install -m 644 "$service.service" /etc/systemd/system

systemctl daemon-reload
systemctl enable "$service"
log="The reason is in: journalctl --unit $service"
if [ -e "$pending" ]; then action=restart; else action=start; fi
systemctl "$action" "$service" || fail "The proxy does not start, perhaps because its port is taken. $log"
rm -f "$pending"

address=$(sed -n 's/^[[:space:]]*bind[[:space:]]*\([0-9][0-9.]*:[0-9]*\).*/\1/p' "$config/proxy.cfg" | head -n 1)
if [ -z "$address" ]; then
  echo 'The proxy is running. It has no IPv4 address of its own, so its way to the nodes was not tested.'
  exit
fi
tries=0
until reaches_node; do
  tries=$((tries + 1))
  [ "$tries" -lt 15 ] || fail "The proxy is installed, but reaches no healthy node. $log$(explain_selinux)"
  sleep 1
done
echo "The proxy is running. Connect to redis://app:TOKEN@$address"
