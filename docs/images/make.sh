#!/bin/sh
# Makes the screenshots and the recording in this folder from real processes:
#
#	docs/images/make.sh [runs] [cluster]     default: both
#
# Needs Chromium, Node.js 26 and Python 3.14, and takes about four minutes.
set -eu
cd "$(dirname "$0")/../.."
repository=$PWD tmp=$(mktemp -d) started=
trap 'kill $started 2>/dev/null || true; wait; rm -rf "$tmp"' EXIT
export LOCKSTEP_RUNS="$tmp/runs" LOCKSTEP_HOME="$tmp/home" PATH="$tmp:$PATH"
go build -tags browser -o "$tmp/" ./cmd/lockstep ./internal/testing/browser/shoot
cp -R examples "$tmp"
cd "$tmp"

# start NAME ARGUMENT…: runs lockstep in the background, until this script ends
start() {
	log=$1.log
	shift
	lockstep "$@" >"$log" 2>&1 &
	started="$started $!"
}

# screenshot FILE OPTION SCRIPT…: what the page at $address shows once it has $element, after these scripts
screenshot() {
	file=$1 option=$2
	shift 2
	shoot -o "$repository/docs/images/$file" -wait "document.querySelector('$element')" "$option" "$address" "$@"
}

runs() {
	cat >search.yaml <<END
search:
  trials: 24
  method: random
  metric: accuracy
  halving: false
  fields:
    optimizer.adamw.lr: {from: 0.0003, to: 0.1, scale: log}
    model[5].dropout: {from: 0, to: 0.6}
    global_batch: [64, 128, 256]
END
	lockstep tune examples/digits/job.yaml --set epochs=3 --search search.yaml

	start ui ui --port 0
	until grep -qs http ui.log; do sleep 0.1; done
	address=$(head -1 ui.log) element='td.check input'
	screenshot search.webp -dark 'document.querySelectorAll(".tabs button")[2].click()'

	for rate in 0.002 0.008 0.03; do
		lockstep demo --out model.safetensors --set epochs=8 --set optimizer.adamw.lr=$rate
	done
	screenshot curves.webp -dark=false 'for (const row of [1, 2]) document.querySelectorAll("td.check input")[row].click()' \
		'document.querySelector("canvas").dispatchEvent(new PointerEvent("pointermove", {clientX: 600, clientY: 250}))'
	screenshot run.webp -height=960 'document.querySelector("td.name a").click()'
}

worker() { start "$1" worker --id "$1" --listen 127.0.0.1:0 --threads 1 --data-dir "$1"; }

cluster() {
	"$repository/.ci/venv" venv
	venv/bin/pip install -q --disable-pip-version-check asciinema==2.4.0
	npm install --silent --ignore-scripts --prefix npm svg-term-cli@2.1.1

	export LOCKSTEP_COORDINATORS=127.0.0.1:17400
	start c1 coordinator --listen $LOCKSTEP_COORDINATORS --data-dir c1
	worker w1
	worker w3
	worker w2
	lockstep cluster ready --workers 3
	ASCIINEMA_CONFIG_HOME=$tmp venv/bin/asciinema rec --quiet --cols 112 --rows 27 --idle-time-limit 0.8 \
		--command "'$repository/docs/images/kill-a-worker.sh' $!" session.cast </dev/null
	if [ "$(grep -o 'weights sha256:[0-9a-f]*' session.cast | uniq -c | awk '{print $1}')" != 2 ] || ! grep -q 'on 2 workers' session.cast; then
		echo "the recording lacks the loss of a worker, or two equal hashes" >&2
		exit 1
	fi
	npm/node_modules/.bin/svg-term --in session.cast --out "$repository/docs/images/kill-a-worker.svg" --window --no-cursor

	worker w2
	worker w4
	lockstep cluster ready --workers 4
	lockstep submit examples/digits/job.yaml --set epochs=100 --set global_batch=2048
	sleep 15 # until the workers have reported their throughput
	address=http://$LOCKSTEP_COORDINATORS/#/cluster element=table.workers
	screenshot workers.webp -height=680
	unset LOCKSTEP_COORDINATORS
}

for part in ${*:-runs cluster}; do "$part"; done
ls -l "$repository/docs/images"
