#!/bin/sh
# Trains small jobs with three seeds, in float32 and in the precision that is their default since version 0.12, and
# prints a table of their test results. The results are the same on every machine. Needs jq, and huggingface.co for the
# pretrained models.
#
#	defaults.sh LOCKSTEP DATA WORK [JOB…]
#
# DATA has the datasets that the jobs below read. WORK keeps the logs, and a run that has its log there is not repeated.
set -eu
lockstep=$1 data=$2 work=$3
shift 3
[ $# -gt 0 ] || set -- shakespeare spam fashion frozen-intents frozen-news frozen-clothes

mkdir -p "$work"
cd "$work"
head -c 400000 "$data/text/tinyshakespeare/input.txt" >train.txt
tail -c 8000 "$data/text/tinyshakespeare/input.txt" >test.txt
{ echo label,text; head -n 2000 "$data/text/sms-spam/SMSSpamCollection" | tr -d '\r",' | tr '\t' ,; } >spam.csv
awk 'NR % 4 == 1' "$data/text/banking77/test.csv" | grep -E '^[^"]*,[A-Za-z_]+.?$' >intents.csv
{ echo topic,title; head -n 800 "$data/text/ag-news/test.csv" | sed 's/","/\t/g' | tr -d '",' | cut -f1,2 | tr '\t' ,; } >news.csv
if [ ! -d clothes ]; then
	tar xzf "$data/images/clothing-dataset-small-96px.tar.gz"
	for class in clothing-96px/train/*; do
		mkdir -p "clothes/${class##*/}"
		printf '%s\n' "$class"/* | head -n 10 | xargs cp -t "clothes/${class##*/}"
	done
fi

blocks() {
	cat <<END
  - positions
  - repeat:
      times: 2
      layers:
        - residual: [layer_norm, {attention: {heads: 6, causal: $1}}]
        - residual: [layer_norm, {dense: 768}, gelu, {dense: 384}]
  - layer_norm
END
}
training='loss: cross_entropy
optimizer: {adamw: {lr: 0.0007, weight_decay: 0.1, clip_norm: 1}}
schedule: {cosine: {warmup: 20}}
lanes: 2'

cat >shakespeare.yaml <<END
name: shakespeare
data: {format: text, train: train.txt, test: test.txt, length: 32}
model:
  - embedding: {dim: 384, deviation: 0.02}
$(blocks true)
  - dense
$training
steps: 300
global_batch: 4
END
cat >spam.yaml <<END
name: spam
data: {format: csv, train: spam.csv, test: {fraction: 0.3}, target: label, columns: {text: text, label: category}, vocabulary: 1000, length: 16}
model:
  - embedding: {dim: 384, deviation: 0.02}
$(blocks false)
  - sequence_pool: mean
  - dense
$training
epochs: 1
global_batch: 16
END
cat >fashion.yaml <<END
name: fashion
data:
  format: idx
  train: {images: "$data/fashion-mnist/t10k-images-idx3-ubyte.gz", labels: "$data/fashion-mnist/t10k-labels-idx1-ubyte.gz"}
  test: {fraction: 0.05}
  normalise: true
model:
  - conv2d: {filters: 384, kernel: 7, stride: 7}
  - reshape: [384, -1]
  - transpose
$(blocks false)
  - sequence_pool: mean
  - dense
$training
steps: 250
global_batch: 8
END
cat >frozen-intents.yaml <<END
name: frozen-intents
data: {format: csv, train: intents.csv, test: {fraction: 0.3}, target: category, columns: {text: text, category: category}}
model: {pretrained: "hf://sentence-transformers/all-MiniLM-L6-v2", mode: frozen}
END
cat >frozen-news.yaml <<END
name: frozen-news
data: {format: csv, train: news.csv, test: {fraction: 0.4}, target: topic, columns: {title: text, topic: category}}
model: {pretrained: "hf://intfloat/e5-small-v2", mode: frozen}
END
cat >frozen-clothes.yaml <<END
name: frozen-clothes
data: {format: images, train: clothes, test: {fraction: 0.4}}
model: {pretrained: "hf://google/vit-base-patch16-224", mode: frozen}
END

# result JOB PRECISION SEED prints the test loss and the accuracy.
result() {
	run=$1-$2-$3
	if [ ! -e "$run.jsonl" ]; then
		"$lockstep" train "$1.yaml" --set precision="$2" --set seed="$3" --workers 1 --threads 1 --json \
			--runs none -o "$run.safetensors" >"$run.part"
		rm "$run.safetensors"
		mv "$run.part" "$run.jsonl"
	fi
	tail -1 "$run.jsonl" | jq -j '[.loss, .metrics.accuracy] | map(if . then . * 1e4 | round / 1e4 else "" end) | " \(.[0]) | \(.[1]) |"'
}

echo '| Job | Seed | Test loss, float32 | Accuracy, float32 | Test loss, default | Accuracy, default |'
echo '| --- | ---: | ---: | ---: | ---: | ---: |'
for job; do
	case $job in
	frozen-*) default=int8_training ;;
	*) default=mixed ;;
	esac
	for seed in 1 2 3; do
		printf '| %s | %s |' "$job" $seed
		result "$job" float32 $seed
		result "$job" $default $seed
		echo
	done
done
