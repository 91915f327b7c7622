#!/bin/sh
# Installs the command mini-dynamo from an archive, which contains Node, or from an npm package. It restarts nothing. As root:
#
#   sh install-package.sh mini-dynamo.tgz
#   { tar -xzOf mini-dynamo.tgz package/deploy/install-package.sh || echo exit 1; } | sh -s mini-dynamo.tgz
#
# An archive goes into the folder that npm would use, so that either can replace the other under the same systemd unit. The installed
# program is replaced only after the new one is on the disk and has run.
set -eu
umask 022
# Where systemd looks for programs.
service_path=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
PATH=$PATH:$service_path
launcher=bin/mini-dynamo.mjs
runtime=runtime/bin/node
use_npm='Install Node with npm, and use the npm package, mini-dynamo-VERSION.tgz.'

fail() {
  printf '%s\n' "$*" >&2
  exit 1
}

refuse() {
  fail "$* Nothing was changed."
}

# find_command FOLDERS: unlike `command -v`, it also finds the dangling link that an interrupted installation can leave.
find_command() (
  IFS=:
  for bin in $1; do
    if [ -e "$bin/mini-dynamo" ] || [ -L "$bin/mini-dynamo" ]; then echo "$bin/mini-dynamo" && break; fi
  done
)

# Sets `prefix` as npm defines it: that of the installed program, or /usr/local. Sets `foreign` to a command that came from elsewhere.
choose_prefix() {
  prefix=/usr/local
  foreign=$(find_command "$service_path:$PATH")
  program=$(realpath -m "$foreign" 2> /dev/null) || return 0
  case $program in
    */lib/node_modules/mini-dynamo/$launcher) prefix=${program%/lib/node_modules/*} foreign= ;;
  esac
}

# Puts the previous program back if the new one has not taken its place, and removes all temporary files.
clean_up() {
  [ -e "$folder" ] || [ ! -d "$work/previous" ] || mv "$work/previous" "$folder"
  rm -rf "$work"
}

unpack() {
  problem=$({ export LC_ALL=C && mkdir -p "$work" && tar -xzf - -C "$work" --no-same-owner; } 2>&1 < "$package") && return
  gzip -t < "$package" 2> /dev/null || refuse "$package is truncated or corrupt. Download or copy it again, and compare its checksum."
  case $problem in
    *'No space left'* | *'quota exceeded'* | *'Wrote only'*)
      refuse "The disk of $modules is full. Free 200 MB there, and run this again." ;;
    *) refuse "$package cannot be unpacked in $modules: $problem." ;;
  esac
}

check_processor() {
  needed=$(sed -n 's/^  "cpu": "\(.*\)".*/\1/p' "$work/package/package.json")
  case $(uname -m) in
    x86_64) present=x64 ;;
    aarch64) present=arm64 ;;
    *) refuse "There is no archive for this $(uname -m) machine. $use_npm" ;;
  esac
  [ "$needed" = "$present" ] || refuse "$package is for $needed, but this machine is $present. Use mini-dynamo-VERSION-linux-$present.tgz."
}

check_runs() {
  problem=$("$work/package/$runtime" "$work/package/$launcher" --version 2>&1) && return
  case $(ldd --version 2>&1) in *musl*) refuse "The archive's Node needs glibc, but this machine has musl. $use_npm" ;; esac
  case $problem in
    *libatomic*) refuse "The archive's Node needs libatomic. Run \"apt-get install libatomic1\" or \"dnf install libatomic\", and then this again." ;;
    *'Permission denied'*) refuse "Programs in $modules cannot run. If its file system is mounted with noexec, remove that option." ;;
    *NODE_OPTIONS*) refuse "$problem
Unset NODE_OPTIONS, and run this again." ;;
    *) refuse "$problem
The archive's Node does not run on this machine. It needs glibc 2.28 or newer, and libstdc++. $use_npm" ;;
  esac
}

install_archive() {
  check_processor
  check_runs
  [ -z "$foreign" ] || refuse "$foreign is neither from npm nor from an archive. Remove it, and run this again."
  # Otherwise a power cut could leave empty files in place of both versions.
  sync -f "$work"
  [ ! -e "$folder" ] || mv "$folder" "$work/previous"
  mv "$work/package" "$folder"
  mkdir -p "$prefix/bin" /usr/local/bin
  [ -L "$prefix/bin/mini-dynamo" ] || ln -s "../lib/node_modules/mini-dynamo/$launcher" "$prefix/bin/mini-dynamo"
  [ -n "$(find_command "$service_path")" ] || ln -s "$prefix/bin/mini-dynamo" /usr/local/bin/mini-dynamo
  sync -f "$folder"
  echo "Installed mini-dynamo $("$folder/$launcher" --version) in $folder."
  [ "$(command -v mini-dynamo)" -ef "$folder/$launcher" ] ||
    echo "Warning: $(command -v mini-dynamo) is another installation, and comes first on the PATH. Remove it." >&2
}

# check_node FOLDERS ADVICE: npm only warns about an old Node.
check_node() {
  problem=$(env PATH="$1" node "$work/package/$launcher" --version 2>&1) || case $problem in *'needs Node'*) refuse "$problem $2" ;; esac
}

install_with_npm() {
  command -v npm > /dev/null ||
    refuse "$package contains no Node, and this machine has no npm. Use an archive, or install Node with npm."
  check_node "$PATH" 'Install a newer Node, or use an archive.'
  # systemd quotes an entry that has a space or a $.
  unit_path=$(systemctl show --property Environment --value mini-dynamo 2> /dev/null |
    grep -oE '"([^"\\]|\\.)*"|[^ ]+' | tr -d '"' | sed -n 's/^PATH=//p')
  remedy='link a newer node and npm into /usr/local/bin'
  if [ -n "$unit_path" ]; then
    remedy='change its PATH with "systemctl edit mini-dynamo"'
    (PATH=$unit_path && command -v node > /dev/null) || refuse "The service would find no Node: $remedy, or use an archive."
  fi
  check_node "${unit_path:-$service_path}" "The service would run that Node: $remedy, or use an archive."
  clean_up
  # With another prefix, as after a change of Node, npm would leave the installed program in front of its own.
  [ ! -e "$folder" ] || set -- --prefix "$prefix"
  npm install --global --no-audit --no-fund "$@" "$package"
}

# All work is in this function, so that a truncated script does nothing.
main() {
  [ $# = 1 ] || fail 'Usage: sh install-package.sh mini-dynamo.tgz'
  [ -f "$1" ] || fail "$1 is not a file."
  [ "$(id -u)" = 0 ] || fail 'Run this as root.'
  package=$(realpath "$1")
  choose_prefix
  modules=$prefix/lib/node_modules
  folder=$modules/mini-dynamo
  work=$modules/.mini-dynamo-installation
  # An installation goes on when its ssh connection breaks, so the next one may have to wait for it.
  exec 9< "$prefix"
  flock 9
  if [ -d "$modules" ]; then trap clean_up EXIT; else trap 'clean_up; rmdir "$modules" 2> /dev/null || true' EXIT; fi
  trap 'exit 1' HUP INT PIPE TERM
  clean_up
  unpack
  if [ -e "$work/package/$runtime" ]; then install_archive; else install_with_npm; fi
}

main "$@" < /dev/null
