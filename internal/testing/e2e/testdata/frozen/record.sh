#!/usr/bin/env bash
# Freezes those jobs of sources.sh that have no hash yet: trains each on the data in inputs/, keeps the resolved
# job of its run in jobs/, and appends the SHA-256 of the model file and the program's version to hashes.txt.
# frozen_test.go trains them again. Needs unzip.
#
#	record.sh PATH-OF-lockstep
#
# It never changes a job that has a hash. If the test fails, correct the program: users have such jobs too.
set -euo pipefail
lockstep=$(realpath "${1:?name the program that trains the new jobs}")
here=$(realpath "$(dirname "$0")")
version=$("$lockstep" version | cut -d ' ' -f 2)
code=0

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
export LOCKSTEP_HOME=$work/home LOCKSTEP_DATA_CACHE="" LOCKSTEP_CHECKPOINT_DIR=none
for archive in "$here"/inputs/*.zip; do
	unzip -qn "$archive"
done

# train NAME ARGUMENTS… trains NAME.yaml, and prints the hash of the model file.
train() {
	if ! "$lockstep" train "$1.yaml" --out "out/$1.safetensors" "${@:2}" >log 2>&1; then
		cat log >&2
		return 1
	fi
	sha256sum <"out/$1.safetensors" | cut -d ' ' -f 1
}

# record NAME keeps the resolved job, if that gives the same model on another cluster.
record() {
	local first second
	first=$(train "$1" --workers 1 --threads 2 --runs "runs/$1") || return
	cp "runs/$1"/*/job.yaml "$1.yaml" || return
	second=$(train "$1" --workers 2 --threads 1 --runs none) || return
	if [ "$first" != "$second" ]; then
		echo "the job gives $first, but its resolved form on two workers $second" >&2
		return 1
	fi

	cp "$1.yaml" "$here/jobs/" && echo "$1 $first $version" | tee -a "$here/hashes.txt"
}

# freeze NAME LINES… records a job, unless it is frozen already.
freeze() {
	if grep -q "^$1 " "$here/hashes.txt"; then
		return
	fi
	if [ -e "$here/jobs/$1.yaml" ]; then
		echo "$1 is frozen, and gets no other hash: restore its line in hashes.txt" >&2
		exit 1
	fi

	printf '%s\n' "name: $1" "${@:2}" >"$1.yaml"
	if ! record "$1"; then
		echo "$1 is not recorded" >&2
		code=1
	fi
}

mkdir out
source "$here/sources.sh"
exit $code
