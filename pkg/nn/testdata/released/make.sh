#!/usr/bin/env bash
# Writes COMMIT.json beside this script: training states of a release, computed by its own code.
# train_migrate_test.go continues from them.
#
#	make.sh COMMIT
set -euo pipefail
commit=$1 here=$(realpath "$(dirname "$0")") work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
git -C "$here/../../../.." archive "$commit" | tar -x -C "$work"
mkdir "$work/states"
cp "$here/states.go" "$work/states"
go -C "$work" run -trimpath ./states >"$here/$commit.json"
