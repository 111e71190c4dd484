#!/usr/bin/env bash
# Writes COMMIT.zip beside this script: a tiny model of every task and column type that a release has, trained
# by its own binary, and all that it printed with them. stored_models_test.go repeats the commands with the
# present build. A release with a new task or column type adds a model below. Needs git, curl, jq, zip and unzip.
#
#	record.sh COMMIT PATH-OF-lockstep
#
# Each file in want/ has the arguments of a command in its first line, and then the output. For serve the
# arguments are the model, the route and the file with the body of the request. c1/ is a coordinator that has
# queued parquet.yaml. From 0.5 on, frozen/ has a cluster that stores a model as a delta, and its backup.
#
# typed.parquet has 40 rows, written by pandas with version 1 data pages: wait (timedelta64[ns]), day
# (datetime64), open (bool), shop (category), size (float32, with nulls), tags (a list) and cost.
set -euo pipefail
commit=$1 lockstep=$(realpath "$2") here=$(realpath "$(dirname "$0")")
root=$(git -C "$here" rev-parse --show-toplevel) address=127.0.0.1:$((${PORT:-7400} + 1))
case $commit in c049d14) release=1 ;; d163333) release=2 ;; 0ec33f1) release=3 ;; 3f1003a) release=4 ;; 609a4b5) release=5 ;; a4b5eab) release=6 ;; 798c5c7) release=7 ;; 1c41e24) release=8 ;; adcd27d) release=9 ;; c14f758) release=10 ;; 14712e2) release=11 ;; *) release=12 ;; esac

work=$(mktemp -d)
trap 'jobs -pr | xargs -r kill; rm -rf "$work"' EXIT
mkdir -p "$work/models/want"
cd "$work/models"
export HOME=$work LOCKSTEP_RUNS=none LOCKSTEP_DATA_CACHE="" LOCKSTEP_CHECKPOINT_DIR=none

# record NAME ARGUMENTS… notes what a command prints.
record() {
	local file=want/$1
	shift
	{ echo "$*" && "$lockstep" "$@" | comparable "$file"; } >"$file"
}

# comparable FILE drops what later releases have corrected: 0.1 numbered records within the test set instead
# of the file, and up to 0.2 an undefined metric of a class was 0.
comparable() {
	case $release-$1 in
	1-*-job.json) jq -c 'del(.record)' ;;
	[12]-*-eval.json) jq -c 'del(.classes[]? | (.precision, .recall, .f1) | select(. == 0))' ;;
	*) cat ;;
	esac
}

# train NAME LINES… writes a job file and trains it.
train() {
	printf '%s\n' "name: $1" "${@:2}" >"$1.yaml"
	if ((release > 8)) && grep -q '^model: auto$' "$1.yaml"; then # narrow layers keep the archive small
		"$lockstep" validate "$1.yaml" --resolved | sed 's/{dense: 256}/{dense: 8}/' >resolved && mv resolved "$1.yaml"
	fi
	"$lockstep" train "$1.yaml" --workers 1 --threads 1 --out "$1.safetensors" >/dev/null
}

# layers NAME DATA LAYERS LINES… trains a job that leaves nothing open.
layers() {
	train "$1" "data: {$2, test: {fraction: 0.4}}" "model: [$3]" 'optimizer: {adam: {lr: 0.02}}' 'epochs: 3' 'global_batch: 8' 'lanes: 2' "${@:4}"
}

# with_job NAME records the predictions and the evaluation for the test records of a job.
with_job() {
	record "$1-job.json" predict "$1.safetensors" --job "$1.yaml" --limit 6 --json
	((release < 2)) || record "$1-job.csv" predict "$1.safetensors" --job "$1.yaml" --limit 6 --format csv
	record "$1-job-eval.json" eval "$1.safetensors" --job "$1.yaml" --json
}

# with_records NAME FILE records the predictions for new records. The first release needs the job file.
with_records() {
	local job=()
	((release > 1)) || job=(--job "$1.yaml")
	record "$1-$2.json" predict "$1.safetensors" "${job[@]}" --records "$2" --limit 6 --json
	((release < 2)) || record "$1-$2.csv" predict "$1.safetensors" --records "$2" --limit 6 --format csv
}

# use NAME FILE records everything for a file that has targets.
use() {
	with_job "$1"
	with_records "$1" "$2"
	((release < 2)) || record "$1-$2-eval.json" eval "$1.safetensors" --records "$2" --json
}

# served NAME ROUTE BODY records the answer of serve.
served() {
	((release > 2)) || return 0
	echo "$3" >"$1.request"
	"$lockstep" serve "$1.safetensors" --listen "$address" &
	echo "serve $1.safetensors $2 $1.request" >"want/$1-served.json"
	curl -sSf --noproxy '*' --retry 30 --retry-delay 1 --retry-connrefused "http://$address$2" -H 'Content-Type: application/json' -d "$3" |
		jq -c 'del(.id, .created)' >>"want/$1-served.json"
	kill $!
	wait $! || true
}

awk 'BEGIN { print "area,city,age,rent,sold"; split("Bern Basel Chur", city)
	for (i = 0; i < 60; i++) { a = 20 + i*37%100; c = 1 + i%3; age = i*13%60
		printf "%d,%s,%s,%d,%s\n", a, city[c], i%10 == 3 ? "" : age, 300 + 12*a - 100*c - 4*age + i*71%200, (a > 70 ? "yes" : "no") } }' >flats.csv
printf 'area,city,age,rent,sold\n50,Bern,3,800,no\n80,basel,,1000,yes\n90, CHUR,7,1100,yes\n60,Sion,20,700,no\n' >spelled.csv
awk 'BEGIN { print "user,item,stars"; for (i = 0; i < 60; i++) printf "u%d,i%d,%d\n", i%7, i%11, 1 + (i%7 + i%5)%5 }' >ids.csv
awk 'BEGIN { print "text,kind"; for (i = 0; i < 40; i++) print i%2 ? "Win " i%7 " prizes now!,spam" : "See you at " i%5 ",ham" }' >words.csv
awk 'BEGIN { print "wind,rain"; for (i = 0; i < 60; i++) printf "%.2f,%d\n", 5 + 3*sin(i/3), i%4 }' >series.csv
awk 'BEGIN { for (i = 0; i < 12; i++) printf "many hands make light work. " }' >text.txt
printf "$(awk 'BEGIN { printf "\\0\\0\\010\\003\\0\\0\\0\\040\\0\\0\\0\\004\\0\\0\\0\\004"
	for (i = 0; i < 32; i++) for (y = 0; y < 4; y++) for (x = 0; x < 4; x++) printf y == i%4 || x == int(i/4)%4 ? "\\377" : "\\000" }')" >idx

flats='format: csv, train: flats.csv, columns: {city: category, sold: category}, missing: mean, unknown: zero'
layers regression "$flats, target: rent" '{dense: 4}, tanh, {dense: 1}' 'loss: mse' 'metrics: [mae, r2]'
use regression flats.csv
with_records regression spelled.csv
served regression /predict '[{"area": 50, "city": "bern", "age": null, "sold": "no"}]'
layers classes "$flats, target: city" '{dense: 3}' 'loss: cross_entropy' 'metrics: [accuracy]'
use classes flats.csv
hint='"parameters": {"priority": 1}, ' name='"name": "anna", '
[ "$commit" != 3f1003a ] || hint="" name="" # which refused them
served classes /v2/models/classes/infer '{'"$hint"'"inputs": [{"name": "area", "datatype": "FP32", "shape": [1], "data": [50]},
	{"name": "age", "datatype": "FP32", "shape": [1], "data": [3]}, {"name": "rent", "datatype": "FP32", "shape": [1], "data": [800]},
	{"name": "sold", "datatype": "BYTES", "shape": [1], "data": ["no"]}]}'
layers binary "$flats, target: sold" '{dense: 1}' 'loss: binary_cross_entropy' 'metrics: [accuracy]'
use binary flats.csv
layers ids 'format: csv, train: ids.csv, target: stars, columns: {user: id, item: id}, unknown: zero' '{embedding: 3}, flatten, {dense: 1}' 'loss: mse'
use ids ids.csv
layers words 'format: csv, train: words.csv, target: kind, columns: {text: text, kind: category}, length: 6' \
	'{embedding: 4}, {lstm: {units: 4, output: last}}, {dense: 2}' 'loss: cross_entropy'
use words words.csv
layers series 'format: series, train: series.csv, target: wind, window: 4' '{gru: {units: 4, output: last}}, {dense: 1}' 'loss: mse'
use series series.csv
layers text 'format: text, train: text.txt, length: 6' '{embedding: 4}, {attention: {heads: 2, causal: true}}, layer_norm, {dense: 20}' 'loss: cross_entropy'
record text-job-eval.json eval text.safetensors --job text.yaml --json
record text.json generate text.safetensors --job text.yaml --prompt many --length 12 --seed 1 --json
layers vae 'format: idx, train: {images: idx}' 'flatten, {dense: 4}, gaussian_sample, {dense: 16}' 'loss: mse' 'recipe: variational_autoencoder'
with_job vae
for i in $(seq 16); do
	mkdir -p "images/$((i % 2))"
	"$lockstep" sample vae.safetensors --job vae.yaml --grid 1x1 --seed "$i" --out "images/$((i % 2))/$i.png" >/dev/null
done
layers images 'format: images, train: images, size: 4' '{conv2d: 2}, batch_norm, relu, flatten, {dense: 2}' 'loss: cross_entropy'
use images images

# The data of release 0.3 and later.
later_data() {
	cp "$here/typed.parquet" .
	awk 'BEGIN { print "day,shop,sales"; for (i = 0; i < 112; i++) { d = int(i/2)
		printf "2025-%02d-%02d,%s,%d\n", 1 + (d >= 31), 1 + d - 31*(d >= 31), i%2 ? "north" : "south", 50 + 20*(i%2) + 5*(d%7) + i*7%5 } }' >sales.csv
	awk 'BEGIN { print "row,start,weight,wait,seen,brand,late,lost,cost"; for (i = 0; i < 60; i++)
		printf "%d,%02d:%02d,%d kg,0 days 00:%02d:00,2025-03-%02d,%s,%d,%d,%d\n", 2*i + 5, i%24, i*7%60, 5 + i*11%40, i*13%60, 1 + i%28,
			i%3 ? "acme" : i%2 ? "ac\342\200\213me" : "zeta", i%2, i%3 == 0, 10 + i*13%60 + i%5 }' >parcels.csv
	awk 'BEGIN { print "text,tags"; for (i = 0; i < 40; i++) print i%2 ? "win " i%4 " prizes,prize|win" : "see you at " i%3 "," (i%4 ? "time" : "time|win") }' >tags.csv
	awk 'BEGIN { print "question,answer"; for (i = 0; i < 32; i++) print "see you at " i%4 " " int(i/4)%4 ",win " i%4 " prizes " int(i/4)%4 }' >pairs.csv
	awk 'BEGIN { print "photo,kind"; for (i = 1; i <= 12; i++) printf "images/%d/%d.png,%s\n", i%2, i, i%2 ? "odd" : "even" }' >photos.csv
	jq -nc 'range(16) | {messages: [{role: "user", content: "ab"[. % 2:]}, {role: "assistant", content: "ba"}]}' >chats.jsonl
	printf "\\223NUMPY\\001\\000\\166\\000%-117s\\n$(awk 'BEGIN { for (i = 0; i < 32; i++) printf "\\%03o\\001\\0\\0\\0\\0\\0\\0\\%03o\\0\\0\\0\\0\\0\\0\\0", i*7, i }')" \
		"{'descr': [('wait', '<m8[ms]'), ('cost', '<i8')], 'fortran_order': False, 'shape': (32,)}" >waits.npy
	workbook
	for model in bert gpt2 vit; do
		mkdir $model
		cp "$root"/internal/models/pretrained/testdata/$model/{*config.json,model.safetensors} $model
	done
	cp "$root"/internal/data/dataset/testdata/letters/* gpt2
	jq -n '{normalizer: {type: "Lowercase"}, pre_tokenizer: {type: "BertPreTokenizer"}, added_tokens: [{id: 0, content: "[PAD]", special: true}],
		post_processor: {type: "BertProcessing", cls: ["[CLS]", 2], sep: ["[SEP]", 3]},
		model: {type: "WordPiece", unk_token: "[UNK]", continuing_subword_prefix: "##", max_input_chars_per_word: 100,
			vocab: ("[PAD] [UNK] [CLS] [SEP] win prizes now ! see you at 0 1 2 3" / " " | with_entries({key: .value, value: .key}))}}' >bert/tokenizer.json
}

# workbook writes shifts.xlsx, with a duration and a time of day in the format hh:00.
workbook() (
	mkdir -p "$work"/book/{_rels,xl/_rels}
	cd "$work/book"
	relation() { echo "<Relationship Id=\"$1\" Type=\"http://schemas.openxmlformats.org/officeDocument/2006/relationships/$1\" Target=\"$2\"/>"; }
	echo "<Relationships>$(relation officeDocument xl/workbook.xml)</Relationships>" >_rels/.rels
	echo "<Relationships>$(relation worksheet sheet.xml)$(relation styles styles.xml)</Relationships>" >xl/_rels/workbook.xml.rels
	echo '<workbook xmlns:r="http://schemas.openxmlformats.org/officeDocument/2006/relationships"><sheets><sheet name="a" r:id="worksheet"/></sheets></workbook>' >xl/workbook.xml
	echo '<styleSheet><numFmts><numFmt numFmtId="164" formatCode="hh:00"/></numFmts><cellXfs><xf numFmtId="0"/><xf numFmtId="46"/><xf numFmtId="164"/></cellXfs></styleSheet>' >xl/styles.xml
	awk 'BEGIN { printf "<worksheet><sheetData><row>"; split("length start cost", name)
		for (i = 1; i <= 3; i++) printf "<c t=\"inlineStr\"><is><t>%s</t></is></c>", name[i]
		for (i = 0; i < 32; i++) printf "</row><row><c s=\"1\"><v>%g</v></c><c s=\"2\"><v>%g</v></c><c><v>%d</v></c>", (1 + i*5%32)/16, i%8/8, i*5%32 + i%8
		print "</row></sheetData></worksheet>" }' >xl/sheet.xml
	zip -qrX "$work/models/shifts.xlsx" .
)

if ((release > 2)); then
	later_data
	layers parquet 'format: table, train: typed.parquet, target: cost, missing: median, columns: {day: date, shop: category, tags: list}' 'dense' 'loss: mse' 'metrics: [r2]'
	use parquet typed.parquet
	mkdir w1
	"$lockstep" coordinator --listen "$address" --data-dir c1 &
	"$lockstep" submit parquet.yaml --upload always -c "$address"
	kill $!
	wait $! || true
	layers labels 'format: table, train: typed.parquet, target: tags, inputs: {x: [shop, cost]}, columns: {shop: category, tags: list}' 'dense' 'loss: binary_cross_entropy'
	use labels typed.parquet
	layers excel 'format: table, train: shifts.xlsx, target: cost' 'dense' 'loss: mse'
	use excel shifts.xlsx
	layers numpy 'format: table, train: waits.npy, target: wait' 'dense' 'loss: mse'
	use numpy waits.npy
	layers columns 'format: table, train: parcels.csv, target: [late, lost], inputs: {x: [row, seen, brand]}, columns: {seen: date, brand: category}' 'dense' 'loss: binary_cross_entropy'
	use columns parcels.csv
	layers photos 'format: table, train: photos.csv, target: kind, inputs: {x: photo}, columns: {photo: image, kind: category}, image: {size: 4}' 'flatten, dense' 'loss: cross_entropy'
	use photos photos.csv
	layers outputs 'format: table, train: flats.csv, target: [rent, sold], columns: {city: category, sold: category}, missing: mean' \
		'{dense: {units: 4, name: body}}, {dense: {name: rent, from: body}}, {dense: {name: sold, from: body}}' \
		'outputs: [{from: rent, target: rent, loss: {quantile: {quantiles: [0.1, 0.5, 0.9]}}}, {from: sold, target: sold, loss: cross_entropy}]'
	use outputs flats.csv

	short=('epochs: 2' 'global_batch: 8' 'lanes: 2')
	train auto 'data: {train: parcels.csv, target: cost}' 'model: auto' "${short[@]}"
	use auto parcels.csv
	train encoder 'data: {train: images, test: {fraction: 0.25}}' 'model: {auto: {image_encoder: vit}}' "${short[@]}"
	use encoder images
	train forecast 'data: {format: series, train: sales.csv, target: sales, time: day, by: shop, horizon: 3}' 'model: auto' "${short[@]}"
	use forecast sales.csv

	held='test: {fraction: 0.25}'
	train lora "data: {format: csv, train: words.csv, $held, target: kind, columns: {text: text, kind: category}}" 'model: {pretrained: bert, mode: lora, rank: 2}' "${short[@]}"
	use lora words.csv
	train tags "data: {format: csv, train: tags.csv, $held, target: tags, columns: {text: text, tags: list}}" 'model: {pretrained: bert}' 'optimizer: {adam: {lr: 0.02}}' "${short[@]}"
	use tags tags.csv
	served tags /predict '[{"text": "win 2 prizes"}]'
	train embeddings "data: {format: csv, train: pairs.csv, $held, columns: {question: text, answer: text}}" 'model: {pretrained: bert}' "${short[@]}"
	use embeddings pairs.csv
	served embeddings /v1/embeddings '{"input": "see you"}'
	train chat "data: {train: chats.jsonl, $held}" 'model: {pretrained: gpt2}' "${short[@]}"
	record chat-job-eval.json eval chat.safetensors --job chat.yaml --json
	record chat.json generate chat.safetensors --prompt ab --length 6 --seed 1 --json
	served chat /v1/chat/completions '{"max_tokens": 4, "seed": 1, "messages": [{"role": "user", '"$name"'"content": "ab"}]}'
fi

if ((release > 3)); then
	layers values 'format: csv, train: tags.csv, target: tags, columns: {text: text, tags: list}, length: 4' '{embedding: 2}, flatten, dense' 'loss: mse'
	use values tags.csv
	train recommender 'data: {train: ids.csv, user: user, item: item}' 'model: auto' "${short[@]}"
	with_job recommender
	with_records recommender ids.csv
	train anomalies "data: {format: table, train: flats.csv, $held}" 'model: auto' 'recipe: denoising_autoencoder' "${short[@]}"
	with_job anomalies
	with_records anomalies spelled.csv
	awk 'BEGIN { for (i = 0; i < 24; i++) printf "see O\nyou B-PER\nat O\n%d B-TIME\n\n", i%4 }' >entities.conll
	train entities "data: {train: entities.conll, $held}" 'model: {pretrained: bert}' "${short[@]}"
	use entities entities.conll
	jq -nc 'range(16) | {query: "see you at \(. % 4)", pos: ["win \(. % 4)"], neg: ["now !", "prizes"]}' >ranked.jsonl
	train reranker "data: {format: csv, train: ranked.jsonl, $held, columns: {query: text, pos: text, neg: text}}" 'model: {pretrained: bert, output: head}' "${short[@]}"
	with_job reranker
fi

if ((release > 4)); then
	awk 'BEGIN { print "day;created_at;price;branch;cost"; split("janv. mars mai", month); for (i = 0; i < 60; i++)
		printf "%02d-%s-24;%d;R$ %d,50;Br%02d;%d\n", 1 + i%28, month[1 + i%3], 1706708700 + i*37%60*86400, 5 + i*11%40, 1 + i%12, 10 + i*11%40 + i%5 }' >spellings.csv
	train spellings 'data: {train: spellings.csv, target: cost}' 'model: auto' "${short[@]}"
	use spellings spellings.csv
	"$lockstep" train lora.yaml --workers 1 --threads 1 --without-base --out small.safetensors >/dev/null
	cp bert/model.safetensors base.safetensors # the small file finds its base beside it
	with_records small words.csv
	record chat-answers.json predict chat.safetensors --records chats.jsonl --limit 2 --json

	"$lockstep" coordinator --listen "$address" --data-dir frozen/c1 &
	"$lockstep" worker --id w1 --listen 127.0.0.1:0 --coordinators "$address" --data-dir frozen/w1 --threads 1 &
	"$lockstep" submit lora.yaml --upload always --watch -c "$address"
	"$lockstep" download lora-1 --out frozen/model.safetensors -c "$address"
	"$lockstep" cluster backup frozen/backup --models -c "$address"
	kill %+ %-
	wait
fi

# npy FILE SHAPE VALUE writes an array of bytes. VALUE is an awk expression of the element's index i.
npy() {
	printf "\\223NUMPY\\001\\000\\166\\000%-117s\\n$(awk "BEGIN { for (i = 0; i < ${2//,/*}; i++) printf \"\\\\%03o\", ($3) }")" \
		"{'descr': '|u1', 'fortran_order': False, 'shape': ($2)}" >"$1"
}

if ((release > 5)); then
	jq -nc 'range(40) | {embedding: [. % 7 / 4, . % 5 / 2], cost: (. % 7)}' >vectors.jsonl
	train vectors 'data: {format: table, train: vectors.jsonl, target: cost}' 'model: auto' "${short[@]}"
	use vectors vectors.jsonl
	awk 'BEGIN { print "year,period,units"; for (i = 0; i < 78; i++) print 2019 + int(i/13) "," 1 + i%13 "," 100 + i%13*10 + i%4 }' >periods.csv
	train periods 'data: {format: series, train: periods.csv, target: units, time: [year, period], horizon: 3}' 'model: auto' "${short[@]}"
	use periods periods.csv

	mkdir arrays pixels
	npy arrays/ids.npy '24, 4' 'i*7%11'
	npy arrays/x.npy '24, 4, 2' 'i*5%3'
	npy arrays/y.npy '24, 4' 'i%9 ? i*7%11%3 : 100'
	zip -qjX arrays.npz arrays/*
	train arrays "data: {format: arrays, train: arrays.npz, $held, target: y, tokens: {ids: 11}, classes: 3, ignore: 100}" \
		'model: [{embedding: {dim: 8, from: ids, name: e}}, {concat: {from: [e, x], axis: 1}}, {dense: 8}, tanh, {dense: 8}, {dense: 3}]' \
		'loss: cross_entropy' 'optimizer: {muon: {lr: 0.02}}' 'schedule: {cosine: {hold: 0.5}}' "${short[@]}"
	use arrays arrays.npz
	served arrays /predict '[{"ids": [1, 2, 3, 4], "x": [[0, 1], [2, 0], [1, 2], [0, 1]]}]'
	npy pixels/x.npy '24, 3, 2' 'i*5%7'
	npy pixels/y.npy '24, 2, 2' 'i*3%5'
	train operations "data: {format: arrays, train: pixels, $held, target: y}" 'model:' \
		'- {dense: {units: 2, tensors: {weight: shared}}}' '- sin' '- {layer_norm: {affine: false}}' '- {dense: {units: 2, tensors: {weight: shared}, name: keys}}' \
		'- {floor: {from: input}}' '- cos' '- {permute: [1, 0]}' '- {dense: 1}' '- {expand: [0, 2]}' '- {erf: {name: queries}}' \
		'- {dot_product_attention: {from: [queries, keys, keys]}}' \
		'loss: {composed: {name: total, like: raw, reduction: sum, layers: [{subtract: {from: [output, target]}}, abs, flatten, reduce]}}' 'optimizer: adam' "${short[@]}"
	use operations pixels

	jq -nc 'range(16) | {text: "^#b$\n?\("ab"[. % 2:])$\n!ba$\n"}' >formatted.jsonl
	train formatted "data: {format: language, train: formatted.jsonl, $held}" 'model: {pretrained: gpt2}' "${short[@]}"
	record formatted-job-eval.json eval formatted.safetensors --job formatted.yaml --json
	record formatted.json generate formatted.safetensors --prompt ab --length 6 --seed 1 --json
	cp -r gpt2 dated
	jq '.chat_template |= "{{ date_string }}" + .' gpt2/tokenizer_config.json >dated/tokenizer_config.json
	train dated "data: {train: chats.jsonl, $held, template_arguments: {date_string: bba}}" 'model: {pretrained: dated}' "${short[@]}"
	record dated-eval.json eval dated.safetensors --records chats.jsonl --json
fi

if ((release > 6)); then
	jq -nc 'range(40) | {customer: {age: (20 + . * 7 % 50), home: {city: ["Bern", "Chur"][. % 2]}}, weight: "\(. % 13),5", late: (. % 3 == 0)}' >nested.jsonl
	train nested 'data: {format: table, train: nested.jsonl, target: late}' 'model: auto' 'calibrate: true' "${short[@]}"
	use nested nested.jsonl
	served nested /predict '[{"customer": {"age": 30, "home": {"city": "Bern"}}, "weight": 2.5}]'

	cp -r pixels padded
	npy padded/length.npy '24, 1' '1 + i%3'
	train padded 'data: {format: arrays, train: padded, test: padded, target: y, lengths: {length: 3}}' \
		'model: [{pack: {from: [length, x]}}, {gru: {units: 2, name: g}}, {unpack: {from: [length, g]}}, {slice: {start: 1}}]' \
		'loss: {composed: {name: norm, like: raw, layers: [{subtract: {from: [output, target]}}, {pow: 2}, flatten], batch: [{layers: [reduce, sqrt]}]}}' \
		'optimizer: adadelta' 'schedule: {table: [1, 0.5]}' 'shuffle: none' 'drop_last: true' "${short[@]}"
	use padded padded

	mkdir roberta
	cp "$root"/internal/models/pretrained/testdata/roberta/{config.json,model.safetensors} bert/tokenizer.json roberta # unknown words get the id of its padding
	train roberta "data: {format: csv, train: words.csv, $held, target: kind, columns: {text: text, kind: category}}" \
		'model: {pretrained: roberta, mode: lora, rank: 2}' 'precision: mixed' "${short[@]}"
	use roberta words.csv
fi

if ((release > 7)); then
	mkdir events
	jq -nc 'range(30) | {size: (. % 7), cost: (. % 7 * 2)}' >events/a.jsonl
	jq -nc 'range(30) | {size: (. % 5), tags: [["new"], ["old", "rare"]][. % 2], cost: (. % 5 * 2 + . % 2 * 9)}' >events/b.jsonl
	train optional 'data: {format: table, train: events, target: cost}' 'model: auto' "${short[@]}"
	use optional events
	served optional /predict '[{"size": 3}]'
	jq -nc '[range(40)] | {size: INDEX(.) | map_values(. % 7), cost: INDEX(.) | map_values(. % 7 * 2 + . % 3)}' >pandas.json
	train pandas 'data: {format: table, train: pandas.json, target: cost}' 'model: auto' "${short[@]}"
	use pandas pandas.json

	wide='{dense: 256}, relu, {dense: 128}, relu, dense'
	layers wide "$flats, target: rent" "$wide" 'loss: mse'
	layers outliers "$flats, target: rent" "$wide" 'loss: mse' 'start: {weights: wide.safetensors}' 'precision: int8' 'edition: 10' \
		'groups: [{match: .*weight, lr_factor: 0}]'
	grep -q lockstep.outlier_channels outliers.safetensors
	use outliers flats.csv
fi

if ((release > 8)); then
	train texts 'data: {train: words.csv, target: kind, columns: {text: text}}' 'model: auto' 'preshuffle: true' "${short[@]}"
	use texts words.csv
	jq -nc '[range(8)] | map({key: "id\(.)", value: {size: ., cost: (2 * .)}}) | from_entries' >keyed.json
	with_records pandas keyed.json

	unzip -q "$here/../../frozen/inputs/cells.zip"
	layers cells 'format: images, train: cells, size: 4, bit_depth: 12' 'flatten, dense' 'loss: cross_entropy'
	use cells cells

	jq -c '.messages |= [.[0], .[1] + {train: false}] + .' chats.jsonl >marked.jsonl
	train marked "data: {train: marked.jsonl, $held}" 'model: {pretrained: gpt2}' "${short[@]}"
	record marked-eval.json eval marked.safetensors --records marked.jsonl --json
fi

if ((release > 9)); then
	unzip -q "$here/../../frozen/inputs/growing.zip"
	train grown "data: {train: more-shops.csv, $held}" 'model: shops.safetensors'
	use grown more-shops.csv
	train spectra 'data: {train: spectra.csv, target: y}' 'model: auto' "${short[@]}"
	use spectra spectra.csv
	layers compact "$flats, target: rent, inputs: {kinds: [city, sold]}, other_columns: numbers, compact: true" \
		'{concat: {from: [kinds, numbers]}}, dense' 'loss: mse'
	use compact flats.csv

	# The model is trained on local times, so it must disregard the zones of the new records.
	awk 'BEGIN { print "seen,cost"; for (i = 0; i < 60; i++) printf "2025-03-%02d %02d:00,%d\n", 1 + i%28, i*7%24, i*7%24 + i%3 }' >local.csv
	sed 's/:00,/:00-08:00,/' local.csv >zoned.csv
	train local 'data: {train: local.csv, target: cost}' 'model: auto' "${short[@]}"
	use local zoned.csv

	unzip -q "$here/../../frozen/inputs/scans.zip"
	layers scans 'format: images, train: scans, size: 4, decoder: 3, skip_unlabeled: true' 'flatten, dense' 'loss: cross_entropy' 'version: "0.10"'
	use scans scans

	layers further "$flats, target: rent" '{dense: 4}, tanh, {dense: 1}' 'loss: mse' 'start: {weights: regression.safetensors, epoch: 1}'
	use further flats.csv
fi

if ((release > 10)); then
	unzip -q "$here/../../frozen/inputs/798c5c7.zip" 'gemma3/*'
	unzip -q "$here/../../frozen/inputs/prompts.zip"
	train prefix "data: {train: prompts.jsonl, $held}" 'model: {pretrained: gemma3}' "${short[@]}"
	grep -q shared_prefix prefix.safetensors
	record prefix-eval.json eval prefix.safetensors --records prompts.jsonl --json
	record prefix.json generate prefix.safetensors --prompt ab --length 6 --seed 1 --json
fi

if ((release > 11)); then
	train thresholds 'data: {train: parcels.csv, target: [late, lost]}' 'model: auto' "${short[@]}"
	grep -q tune_thresholds thresholds.safetensors
	use thresholds parcels.csv

	# The second model is tested on the rows that the first has not seen, which it finds by their content.
	head -n 41 flats.csv >fewer.csv
	train seen 'data: {train: fewer.csv, target: rent}' 'model: auto' "${short[@]}"
	train unseen 'data: {train: flats.csv}' 'model: seen.safetensors'
	use unseen flats.csv

	unzip -q "$here/../../frozen/inputs/mail.zip"
	train mail 'data: {format: table, train: mail, text_files: true, target: label}' 'model: auto' "${short[@]}"
	with_job mail

	unzip -q "$here/../../frozen/inputs/timm_families.zip" 'timm-mobilenetv3/*'
	train mobilenet "data: {format: images, train: images, $held}" 'model: {pretrained: timm-mobilenetv3}' "${short[@]}"
	use mobilenet images
fi

rm -f "$here/$commit.zip"
zip -qrX9 "$here/$commit.zip" .
