#!/bin/sh
# Prints the version of this source: the number of its release, and the commit unless that has the release's tag.
set -eu
cd "$(dirname "$0")/.."
number=$(sed -n 's/^const Number = "\(.*\)"$/\1/p' internal/base/buildinfo/buildinfo.go)
case $(git describe --tags --exact-match --dirty 2>/dev/null || true) in
"v$number.0") echo "$number" ;;
*) echo "$number$(git describe --always --abbrev=12 --exclude='*' --dirty=.dirty 2>/dev/null | sed 's/^/+/')" ;;
esac
