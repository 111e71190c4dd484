#!/usr/bin/env bash
# Makes the wheel of a platform in OUT: the Python package, with the program and the licences that are in DIR.
# deploy/dist.sh calls it, and sets SOURCE_DATE_EPOCH. VERSION is that of deploy/version.sh.
#
#	deploy/wheel.sh OS/ARCH VERSION DIR OUT
set -euo pipefail
[ $# -eq 4 ] || { echo "usage: deploy/wheel.sh OS/ARCH VERSION DIR OUT" >&2; exit 2; }
platform=$1 version=$2 from=$(realpath "$3") out=$(realpath "$4")
cd "$(dirname "$0")/.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# The wheel names the version of its build backend, so that is pinned.
backend=1.33.0
venv=${XDG_CACHE_HOME:-$HOME/.cache}/lockstep-dist/hatchling-$backend
.ci/venv "$venv"
if ! "$venv/bin/python" -c 'import hatchling.build' 2>/dev/null; then
	"$venv/bin/pip" install -q --disable-pip-version-check "hatchling==$backend"
fi

cp -r python/{pyproject.toml,hatch_build.py,src} "$from"/lockstep* "$from"/LICENSE* "$work"
cd "$work"
chmod -R a=rX,u+w .
number=$(sed -n 's/^version = "\(.*\)"$/\1/p' pyproject.toml)
case $version in
"$number" | "${number%.0}") ;;
*) # not the release: pip must not take it for that, or for the build of another commit
	sed -i "s/^version = .*/version = \"$number.dev0+$(printf %s "${version#*+}" | tr -cs 'A-Za-z0-9' .)\"/" pyproject.toml ;;
esac
LOCKSTEP_WHEEL_PLATFORM=$platform "$venv/bin/python" -m hatchling build --target wheel --directory "$out" >/dev/null
