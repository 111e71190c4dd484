#!/usr/bin/env bash
# Records the state folder that `lockstep run` of a release leaves when it is interrupted, and the model of the same
# command without an interruption. The job needs a plan, so it depends on the release's defaults.
#
#   record.sh PROGRAM 14712e2
set -eum
program=$(realpath "$1") commit=$2 here=$(realpath "$(dirname "$0")") work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/bin" "$work/launch"
ln -s "$program" "$work/bin/lockstep"
cd "$work/launch"
export HOME=$work PATH=$work/bin:$PATH LOCKSTEP_HOME=$work/home LOCKSTEP_THREADS=1

awk 'BEGIN { print "a,b,y"; for (i = 0; i < 1000; i++) print i * 37 % 101 "," i * 13 % 59 "," i * 37 % 101 - 2 * (i * 13 % 59) + i % 7 }' >rows.csv
cat >job.yaml <<'END'
name: rows
data: {format: csv, train: rows.csv, target: y, test: {fraction: 0.2}}
model: [dense: 8, relu, dense: 1]
loss: mse
optimizer: adam
epochs: 40
global_batch: 8
END
echo "lockstep train job.yaml --machines 2 --out got.safetensors" >./command
read -ra command <./command
"${command[@]}"
sha256sum <got.safetensors | cut -c1-64 >want
rm got.safetensors

lockstep run -- "${command[@]}" >"$work/log" 2>&1 &
until grep -q '^epoch' "$work/log"; do
	kill -0 $!
	sleep 0.003
done
kill -TERM $!
wait $! || [ $? = 130 ]

rm -rf .lockstep-run-*/coordinator.log .lockstep-run-*/coordinator/runs
python3 -m zipfile -c "$here/$commit.zip" .lockstep-run-* rows.csv job.yaml command want
