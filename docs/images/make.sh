#!/bin/sh
# Makes the screenshots of the web UI in this folder from real runs. Needs Chromium and takes
# about two minutes.
set -eu
cd "$(dirname "$0")/../.."
tmp=$(mktemp -d)
trap 'kill $page 2>/dev/null || true; rm -rf "$tmp"' EXIT
page=
export LOCKSTEP_RUNS="$tmp/runs"
go build -o "$tmp/" ./cmd/lockstep ./internal/testing/browser/shoot

cat >"$tmp/search.yaml" <<END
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
"$tmp/lockstep" tune examples/digits/job.yaml --set epochs=3 --search "$tmp/search.yaml" --study "$tmp/study.json" --out "$tmp/best.yaml"

"$tmp/lockstep" ui --port 0 >"$tmp/address" &
page=$!
until grep -q http "$tmp/address"; do sleep 0.1; done
address=$(head -1 "$tmp/address")
# screenshot FILE OPTION SCRIPT…: what the page shows after these scripts
screenshot() {
	file=$1 option=$2
	shift 2
	"$tmp/shoot" -o "docs/images/$file" -wait 'document.querySelector("td.check input")' "$option" "$address" "$@"
}
screenshot search.webp -dark 'document.querySelectorAll(".tabs button")[2].click()'

for rate in 0.002 0.008 0.03; do
	"$tmp/lockstep" demo --out "$tmp/model.safetensors" --set epochs=8 --set optimizer.adamw.lr=$rate
done
screenshot curves.webp -dark=false 'for (const row of [1, 2]) document.querySelectorAll("td.check input")[row].click()' \
	'document.querySelector("canvas").dispatchEvent(new PointerEvent("pointermove", {clientX: 600, clientY: 250}))'
screenshot run.webp -height=960 'document.querySelector("td.name a").click()'
ls -l docs/images
