#!/bin/sh
# Checks that each archive contains the same Node, byte for byte, as the download that Node's own checksums name. The runtime's npm packages
# are not published by the Node project, so the registry's checksums do not show that.
#
#   sh scripts/build/verify-runtime.sh ARCHIVE...     NODEJS_ORG_MIRROR replaces https://nodejs.org/dist
set -eu
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT

fail() {
  printf '%s\n' "$*" >&2
  exit 1
}

[ $# != 0 ] || fail "Usage: sh $0 ARCHIVE..."
for archive; do
  tar -xzf "$archive" -C "$work" package/package.json package/runtime
  version=$(cat "$work/package/runtime/VERSION")
  name=node-v$version-linux-$(sed -n 's/^  "cpu": "\(.*\)".*/\1/p' "$work/package/package.json")
  for file in SHASUMS256.txt "$name.tar.gz"; do
    curl --fail --silent --show-error --location --output "$work/$file" "${NODEJS_ORG_MIRROR:-https://nodejs.org/dist}/v$version/$file"
  done
  (cd "$work" && grep -qxF "$(sha256sum "$name.tar.gz")" SHASUMS256.txt) || fail "$name.tar.gz differs from Node's checksums."
  tar -xzOf "$work/$name.tar.gz" "$name/bin/node" | cmp -s - "$work/package/runtime/bin/node" ||
    fail "The Node in $archive differs from $name.tar.gz."
  echo "$archive contains $name."
done
