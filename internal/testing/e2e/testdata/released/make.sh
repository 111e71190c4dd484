#!/usr/bin/env bash
# Writes COMMIT.zip beside this script: the stored data of a release, written by its own binary.
# stored_test.go opens them with the present build. It also runs models/record.sh. Needs git, curl, jq and zip.
#
#	make.sh COMMIT PATH-OF-lockstep
#
#	data/      a job file and data for each format; a hyperparameter search with two trials
#	examples/  the job files of the release's examples
#	models/    the model of each job in data/, with its predictions
#	c1/, w1/   data directories of a coordinator and a worker that were killed during a job
#	backup     a backup of that cluster; snapshot/ is a coordinator that has restored it
#	runs/      local runs
#	alone/     from 0ec33f1 on: models that are used without a job file, with their predictions
#	search/    from 0ec33f1 on: c1/, w1/ and backup of a cluster that was killed during a search
#	trainings/ from 798c5c7 on: the checkpoint folder of an interrupted `train`
#	large/     from 798c5c7 on: c1/ and backup with a queued job whose file is too large for the Raft log
#	auto/      from 1c41e24 on: automatic jobs. trainings/ of a one-line `train`; an unfinished local search; the clusters
#	           search/ with that search, and jobs/ with an interrupted and a queued one-line job
#	fed/       from 1c41e24 on: a fed job with its batches, interrupted in checkpoints/, and in c1/ and w1/
#	calls/     from adcd27d on: c1/ and w1/ with a result that waits for its client, and an interrupted job on preshuffled parts
#	pending/   from c14f758 on: c1/ with a job that was being prepared, and whose client has left
#	want/      what the release printed about all these
set -euo pipefail
commit=$1 lockstep=$(realpath "$2") here=$(realpath "$(dirname "$0")")
port=${PORT:-7400}
at=(-c "127.0.0.1:$port")

"$here/models/record.sh" "$commit" "$lockstep"

# Jobs record the absolute path of their data, so the tests put data/ in the same place.
work=/tmp/lockstep-released-$commit
rm -rf "$work"
mkdir -p "$work"/{data,models,want}
trap 'jobs -p | xargs -r kill -9; rm -rf "$work"' EXIT
released() { git -C "$(git -C "$here" rev-parse --show-toplevel)" archive "$commit" "$@"; }
released 'examples/*.yaml' | tar -x -C "$work"
cd "$work"
export LOCKSTEP_RUNS=$work/runs LOCKSTEP_DATA_CACHE="" LOCKSTEP_CHECKPOINT_DIR=none

# The first release has no uploads, datasets, runs, searches or backups.
first() { [ "$commit" = c049d14 ]; }
# The second has no automatic jobs, pretrained models or searches on a cluster.
third() { ! first && [ "$commit" != d163333 ]; }
# The first five have no Muon.
sixth() { third && [[ ! $commit =~ 0ec33f1|3f1003a|609a4b5 ]]; }
# The first six promise no hash to later releases.
seventh() { sixth && [ "$commit" != a4b5eab ]; }
# The first seven have no fed jobs.
eighth() { seventh && [ "$commit" != 798c5c7 ]; }
# The first eight have no leases, and do not preshuffle.
ninth() { eighth && [ "$commit" != 1c41e24 ]; }
# The first nine store a job only once it is queued.
tenth() { ninth && [ "$commit" != adcd27d ]; }
# The first eleven feed a job without --pipe.
twelfth() { tenth && [[ ! $commit =~ c14f758|14712e2 ]]; }

awk 'BEGIN { print "area,city,age,rent"; split("Bern Basel Chur", city)
	for (i = 0; i < 120; i++) { a = 20 + i*37%100; c = 1 + i%3; age = i*13%60
		printf "%d,%s,%s,%d\n", a, city[c], i%10 == 7 ? "" : age, 300 + 12*a - 100*c - 4*age + i*71%200 } }' >data/table.csv
awk 'BEGIN { print "user,item,stars"; for (i = 0; i < 80; i++) printf "u%d,i%d,%d\n", i%7, i%5, 1 + (i%7 + i%5)%5 }' >data/ids.csv
awk 'BEGIN { print "text,kind"; for (i = 0; i < 60; i++) print i%2 ? "Win " i%7 " prizes now!,spam" : "See you at " i%5 ",ham" }' >data/words.csv
awk 'BEGIN { print "wind,rain"; for (i = 0; i < 90; i++) printf "%.2f,%d\n", 5 + 3*sin(i/3), i%4 }' >data/series.csv
awk 'BEGIN { for (i = 0; i < 20; i++) printf "many hands make light work. " }' >data/text.txt
printf "$(awk 'BEGIN { printf "\\0\\0\\010\\003\\0\\0\\0\\100\\0\\0\\0\\004\\0\\0\\0\\004"
	for (i = 0; i < 64; i++) for (y = 0; y < 4; y++) for (x = 0; x < 4; x++) printf y == i%4 || x == int(i/4)%4 ? "\\377" : "\\000" }')" >data/idx

# The first release numbered records within the test set, later ones within the file.
comparable=.
! first || comparable='del(.record)'

# model NAME DATA LAYERS LOSS [LINE] writes a job file, trains it and records the predictions.
model() {
	printf 'name: %s\ndata: {%s, test: {fraction: 0.5}}\nmodel: [%s]\nloss: %s\noptimizer: {adam: {lr: 0.01}}\nepochs: 3\nglobal_batch: 8\nlanes: 2\n%s\n' \
		"$1" "$2" "$3" "$4" "${5:-}" >"data/$1.yaml"
	"$lockstep" train "data/$1.yaml" --workers 1 --threads 1 --out "models/$1.safetensors"
	"$lockstep" predict "models/$1.safetensors" --job "data/$1.yaml" --limit 4 --json | jq -c "$comparable" >"models/$1.json"
}
model table 'format: csv, train: table.csv, target: rent, columns: {city: category}, missing: mean' '{dense: 4}, tanh, {dense: 1}' mse
model ids 'format: csv, train: ids.csv, target: stars, columns: {user: id, item: id}' '{embedding: 3}, flatten, {dense: 1}' mse
model words 'format: csv, train: words.csv, target: kind, columns: {text: text, kind: category}, length: 6' \
	'{embedding: 4}, {lstm: {units: 4, output: last}}, {dense: 2}' cross_entropy
model series 'format: series, train: series.csv, target: wind, window: 4' '{gru: {units: 4, output: last}}, {dense: 1}' mse
model text 'format: text, train: text.txt, length: 6' '{embedding: 4}, {attention: {heads: 2, causal: true}}, layer_norm, {dense: 20}' cross_entropy
model idx 'format: idx, train: {images: idx}' 'flatten, {dense: 4}, gaussian_sample, {dense: 16}' mse 'recipe: variational_autoencoder'
for i in $(seq 16); do
	mkdir -p "data/images/$((i % 2))"
	"$lockstep" sample models/idx.safetensors --job data/idx.yaml --grid 1x1 --seed "$i" --out "data/images/$((i % 2))/$i.png"
done
model images 'format: images, train: images, size: 4' '{conv2d: 2}, batch_norm, relu, flatten, {dense: 2}' cross_entropy

# alone NAME RECORDS ARGUMENTS… trains a model and records its predictions for alone/NAME.csv, the first RECORDS of its table.
alone() {
	head -n "$(($2 + 1))" "data/$1.csv" >"alone/$1.csv"
	"$lockstep" train "${@:3}" --workers 1 --threads 1 --runs none --out "alone/$1.safetensors"
	"$lockstep" predict "alone/$1.safetensors" --records "alone/$1.csv" --json >"alone/$1.json"
}
if third; then
	mkdir alone data/bert
	narrow=()
	! ninth || narrow=(--set 'model[3].dense=8' --set 'model[6].dense=8')
	alone table 8 data/table.csv --target rent "${narrow[@]}"
	awk 'BEGIN { print "day,shop,sales"; for (i = 0; i < 168; i++) { d = int(i/2)
		printf "2025-%02d-%02d,%s,%d\n", 1 + (d >= 31) + (d >= 59), 1 + d - 31*(d >= 31) - 28*(d >= 59), i%2 ? "north" : "south", 50 + 20*(i%2) + 5*(d%7) + i*7%5 } }' >data/sales.csv
	alone sales 168 data/sales.csv --target sales --time day --by shop --horizon 3
	released internal/models/pretrained/testdata/bert/{config.json,model.safetensors} | tar -x -C data/bert --strip-components 5
	jq -n '{normalizer: {type: "Lowercase"}, pre_tokenizer: {type: "BertPreTokenizer"}, added_tokens: [{id: 0, content: "[PAD]", special: true}],
		post_processor: {type: "BertProcessing", cls: ["[CLS]", 2], sep: ["[SEP]", 3]},
		model: {type: "WordPiece", unk_token: "[UNK]", continuing_subword_prefix: "##", max_input_chars_per_word: 100,
			vocab: ("[PAD] [UNK] [CLS] [SEP] win prizes now ! see you at 0 1 2 3" / " " | with_entries({key: .value, value: .key}))}}' >data/bert/tokenizer.json
	printf 'name: lora\ndata: {format: csv, train: words.csv, target: kind, columns: {text: text, kind: category}}\nmodel: {pretrained: bert, mode: lora, rank: 2}\noptimizer: {adam: {lr: 0.02}}\nepochs: 3\n' >data/lora.yaml
	alone words 4 data/lora.yaml
fi

if ! first; then
	echo 'search: {method: random, fields: {optimizer.adam.lr: {from: 0.001, to: 0.1, scale: log}}}' | cat data/table.yaml - >data/search.yaml
	"$lockstep" tune data/search.yaml --workers 1 --trials 2 --runs none
	for run in runs/*; do "$lockstep" runs show "${run#runs/}" --json >"want/${run#runs/}.json"; done
fi

coordinator() {
	"$lockstep" coordinator --listen "127.0.0.1:$port" --data-dir "$1" &
	coordinator=$!
}
coordinator c1
"$lockstep" worker --id w1 --listen 127.0.0.1:0 --coordinators "127.0.0.1:$port" --data-dir w1 --threads 1 &
worker=$!
named=() uploaded=()
if ! first; then
	"$lockstep" data add flats data/table.csv "${at[@]}"
	"$lockstep" data list --json "${at[@]}" >want/datasets.json
	"$lockstep" cluster limit anna --max-workers 3 "${at[@]}"
	"$lockstep" cluster limit --json "${at[@]}" >want/limits.json
	named=(--set data.name=flats) uploaded=(--upload always)
fi
"$lockstep" submit data/table.yaml --set name=succeeded "${named[@]}" --watch "${at[@]}"
"$lockstep" download succeeded-1 --out want/succeeded-1.safetensors "${at[@]}"
"$lockstep" jobs succeeded-1 --json "${at[@]}" | jq 'del(.checkpoints)' >want/succeeded-1.json

long=(data/ids.yaml --set name=interrupted --set epochs=600 --set checkpoint.every=100 --set 'optimizer={adam: {lr: 0.0001}}')
# These checkpoints have the state of Muon for the hidden matrix, and that of Adam for the other tensors.
! sixth || long+=(--set 'optimizer={muon: {lr: 0.0001}}' --set 'model=[{embedding: 4}, flatten, {dense: 8}, {dense: 8}, {dense: 1}]')
result='{train_loss}'
! seventh || result='{train_loss, weights_sha256}'
LOCKSTEP_RUNS=none "$lockstep" train "${long[@]}" --workers 1 --threads 1 --out /dev/null --json 2>/dev/null | jq "$result" >want/interrupted-2.json
# The worker runs for moments only, so that it cannot finish the job between two looks.
kill -STOP $worker
"$lockstep" submit "${long[@]}" "${uploaded[@]}" "${at[@]}"
until "$lockstep" jobs interrupted-2 --json "${at[@]}" | jq -e '.checkpoints | length > 1' >/dev/null; do
	kill -CONT $worker && sleep 0.005 && kill -STOP $worker
done
kill -9 $worker
for file in models/*.json; do "$lockstep" submit "data/$(basename "$file" .json).yaml" "${at[@]}"; done
"$lockstep" cancel ids-3 "${at[@]}"

first || "$lockstep" cluster backup backup "${at[@]}"
kill -9 $coordinator
wait
if ! first; then
	coordinator snapshot
	"$lockstep" cluster restore backup "${at[@]}"
	kill $coordinator
	wait
fi

if third; then
	mkdir search
	echo 'search: {method: random, trials: 4, seed: 1, fields: {optimizer.adam.lr: {from: 0.0001, to: 0.01, scale: log}}}' |
		sed 's/^epochs: 3/epochs: 40/' data/ids.yaml - >data/cluster-search.yaml
	"$lockstep" tune data/cluster-search.yaml --workers 1 --runs none --study search/study --out search/best --json |
		jq '{best: (.best | {number, settings, result}), trials: [.trials[] | {number, settings, result}]}' >want/cluster-search.json
	rm search/study search/best
	coordinator search/c1
	"$lockstep" worker --id w1 --listen 127.0.0.1:0 --coordinators "127.0.0.1:$port" --data-dir search/w1 --threads 1 &
	worker=$!
	kill -STOP $worker
	"$lockstep" tune data/cluster-search.yaml --upload always --detach "${at[@]}"
	until "$lockstep" jobs --json "${at[@]}" | jq -se 'flatten | (map(select(.state == "succeeded")) | length > 1) and any(.state == "running")' >/dev/null; do
		kill -CONT $worker && sleep 0.005 && kill -STOP $worker
	done
	"$lockstep" jobs --json "${at[@]}" | jq -s 'flatten | .[] | select(.state == "succeeded") | {id, weights_sha256, ended_at}' >want/trials.json
	"$lockstep" cluster backup search/backup "${at[@]}"
	kill -9 $worker $coordinator
	wait
fi

if seventh; then
	once=(--workers 1 --threads 1 --runs none --out /dev/null)
	sed 's/^epochs: 3/epochs: 600/' data/ids.yaml >data/long.yaml
	"$lockstep" train data/long.yaml "${once[@]}" --json 2>/dev/null | jq "$result" >want/long.json
	"$lockstep" train data/long.yaml "${once[@]}" --checkpoint-dir trainings >long.log 2>&1 &
	until grep -qs '^epoch' long.log; do sleep 0.01; done
	kill $!
	wait
	rm long.log
	ls trainings/*/checkpoint.safetensors # it fails if the training has finished

	mkdir -p large/w1
	sed "s/tanh,/{tanh: {name: t}}, {values: [$(seq -s , 0.0001 0.0001 0.6)]}, {reduce: {kind: mean, name: m}}, {multiply: {from: [t, m]}},/" data/table.yaml >data/large.yaml
	"$lockstep" train data/large.yaml "${once[@]}" --json | jq '{weights_sha256}' >want/large.json
	coordinator large/c1
	"$lockstep" submit data/large.yaml "${at[@]}"
	"$lockstep" cluster backup large/backup "${at[@]}"
	kill -9 $coordinator
	wait
fi

# cluster FOLDER starts a coordinator and a worker.
cluster() {
	coordinator "$1/c1"
	"$lockstep" worker --id w1 --listen 127.0.0.1:0 --coordinators "127.0.0.1:$port" --data-dir "$1/w1" --threads 1 &
	worker=$!
}

# advance CONDITION [JOB] lets the stopped worker run for moments, until the output of `jobs` meets a condition of jq.
advance() {
	until "$lockstep" jobs "${@:2}" --json "${at[@]}" | jq -se "flatten | $1" >/dev/null; do
		kill -CONT $worker && sleep 0.02 && kill -STOP $worker
	done
}

if eighth; then
	mkdir auto
	line=(data/table.csv --target rent --set seed=3 --set epochs=40 --set checkpoint.every=10 --set 'model[3].dense=8' --set 'model[6].dense=8')
	"$lockstep" train "${line[@]}" "${once[@]}" --json 2>/dev/null | jq '{weights_sha256}' >want/line.json
	"$lockstep" train "${line[@]}" "${once[@]}" --checkpoint-dir auto/trainings >line.log 2>&1 &
	until grep -qs '^epoch' line.log; do sleep 0.003; done
	kill $!
	wait
	rm line.log
	ls auto/trainings/*/checkpoint.safetensors

	# Its keys are optional, so this job gets rules 6 and edition 10.
	jq -nc 'range(60) | {size: (. % 7), cost: (. % 7 + . % 3)} + if . % 3 > 0 then {extra: (. % 3)} else {} end' >data/optional.jsonl
	queued=(data/optional.jsonl --target cost --set epochs=3)
	"$lockstep" train "${queued[@]}" "${once[@]}" --json | jq '{weights_sha256}' >want/queued.json

	printf '%s\n' 'name: auto' 'model: auto' 'epochs: 3' 'data: {format: series, train: sales.csv, target: sales, time: day, by: shop, horizon: 3}' \
		'search: {method: random, trials: 4, seed: 1, halving: false, fields: {optimizer.adamw.lr: {from: 1e-5, to: 0.05, scale: log}}}' >data/auto.yaml
	"$lockstep" tune data/auto.yaml --workers 1 --runs auto/runs --study auto/whole.json --json |
		jq '{best: (.best | {number, settings, result}), trials: [.trials[] | {number, settings, result}]}' >want/auto-search.json
	"$lockstep" train data/auto.best.yaml "${once[@]}" --json | jq '{weights_sha256}' >want/auto-best.json
	"$lockstep" runs --runs auto/runs --json | jq -s 'flatten | map(.job.weights_sha256) | unique' >want/auto-trials.json
	"$lockstep" tune data/auto.yaml --workers 1 --runs none --study auto/study.json --out auto/best --trials 2
	rm -r auto/{runs,whole.json,best}

	cluster auto/search
	kill -STOP $worker
	"$lockstep" tune data/auto.yaml --parallel 1 --upload always --detach "${at[@]}"
	advance 'map(select(.state == "succeeded")) | length > 1'
	"$lockstep" cluster backup auto/search/backup "${at[@]}"
	kill -9 $worker $coordinator
	wait

	cluster auto/jobs
	kill -STOP $worker
	"$lockstep" submit "${line[@]}" --upload always "${at[@]}"
	advance '.[0].checkpoints | length > 1' table-1
	"$lockstep" submit "${queued[@]}" --upload always "${at[@]}"
	kill -9 $worker $coordinator
	wait
fi

# batch RECORDS prints a safetensors file. The values of x are between 0.5 and 1.
batch() {
	printf '\200\0\0\0\0\0\0\0%-128s' "$(jq -nc "{x: {dtype: \"F32\", shape: [$1, 2], data_offsets: [0, 8*$1]}, y: {dtype: \"I32\", shape: [$1], data_offsets: [8*$1, 12*$1]}}")"
	printf "$(awk -v n="$1" 'BEGIN { for (i = 0; i < 2*n; i++) printf "\\0\\0\\%03o\\077", (i*37 + n)%128
		for (i = 0; i < n; i++) printf "\\%03o\\0\\0\\0", i%3 }')"
}

# feed STEPS ARGUMENTS… runs a command as lockstep.torch does, and returns when the job has taken these steps.
# The command reads from descriptor 3 and writes to fed/out.
feed() {
	local step file pipe=()
	! twelfth || pipe=(--pipe)
	: >fed/out
	exec 3> >(cd fed && exec "$lockstep" "${pipe[@]}" "${@:2}" --attached --out model.safetensors "$work/fed/job.yaml" >out)
	client=$!
	for ((step = 0; step < $1; step++)); do
		until jq -se "any(.feed.until > $step)" fed/out >/dev/null; do kill -0 $client; sleep 0.05; done
		file=fed/$((step % 3)).safetensors
		echo "batch $step $(wc -c <$file)" | cat - $file >&3
	done
	until jq -se "any(.progress.step >= $1 or (.result // .).weights_sha256)" fed/out >/dev/null; do sleep 0.05; done
}

if eighth; then
	mkdir fed
	for i in 0 1 2; do batch $((6 - i)) >fed/$i.safetensors; done
	printf '%s\n' 'name: fed' 'feed: {steps_per_epoch: 10}' 'data: {format: arrays, train: 0.safetensors, target: y, classes: 3}' \
		'model: [{dense: 4}, {dropout: 0.1}, {dense: 3}]' 'loss: cross_entropy' 'optimizer: {adam: {lr: 0.01}}' 'epochs: 3' 'global_batch: 6' 'lanes: 2' \
		'checkpoint: {every: 10}' >fed/job.yaml
	feed 30 train --workers 1 --threads 1 --runs none
	! twelfth || echo loaded >&3
	wait $client
	jq '.result // . | select(.weights_sha256) | {weights_sha256, batches_sha256}' fed/out >want/fed.json

	feed 15 train --workers 1 --threads 1 --runs none --checkpoint-dir checkpoints
	exec 3>&-
	wait $client || true
	ls fed/checkpoints/*/checkpoint.safetensors

	cluster fed
	feed 15 submit --upload always "${at[@]}"
	kill -9 $client $worker $coordinator
	wait
	rm fed/out
fi

if ninth; then
	mkdir calls data/parts
	for class in 0 1; do tar -C data/images -cf "data/parts/part-$class.tar" $class; done
	parts=(data/images.yaml --set name=parts --set 'data.train=parts/*.tar' --set preshuffle=true --set epochs=200 --set checkpoint.every=20)
	"$lockstep" train "${parts[@]}" "${once[@]}" --json 2>/dev/null | jq '{weights_sha256}' >want/parts.json

	cluster calls
	kill -STOP $worker
	"$lockstep" submit data/table.yaml --upload always --out calls/model.safetensors "${at[@]}" &
	until "$lockstep" jobs table-1 "${at[@]}" >/dev/null 2>&1; do sleep 0.05; done
	kill -9 $!
	advance '.[0].state == "succeeded"' table-1
	"$lockstep" submit "${parts[@]}" --upload always "${at[@]}"
	advance '.[0].checkpoints | length > 1' parts-2
	kill -9 $worker $coordinator
	wait
fi

if tenth; then
	mkdir -p pending/w1
	# Preparing this table takes long enough to interrupt it. Its rows repeat, so it adds little to the archive.
	awk 'BEGIN { print "text,kind"; for (i = 0; i < 200000; i++) print i%2 ? "Win " i%7 ",spam" : "See " i%5 ",ham" }' >data/many.csv
	many=(data/words.yaml --set data.train=many.csv --set data.length=2 --set epochs=1 --set global_batch=10000)
	"$lockstep" train "${many[@]}" "${once[@]}" --json | jq '{weights_sha256}' >want/pending.json

	coordinator pending/c1
	"$lockstep" submit "${many[@]}" --upload always "${at[@]}" &
	client=$!
	until "$lockstep" jobs --all --json "${at[@]}" | jq -se 'flatten | any(.state == "preparing")' >/dev/null; do
		kill -0 $client
	done
	kill -9 $client $coordinator
	wait
	rm data/many.csv # only the upload remains
fi

rm -f "$here/$commit.zip"
zip -qrX9 "$here/$commit.zip" .
