#!/bin/sh
# Trains image classifiers with three seeds, and prints a table of their test results. Each job has two variants, which
# differ in their precision or in their augmentation. The results are the same on every machine. Needs jq, and
# huggingface.co for the pretrained models.
#
#	images.sh LOCKSTEP DATA WORK [JOB…]
#
# DATA has the folders that bench/README.md describes. Each has
# the subfolders train and test. WORK keeps the logs, and a run that has its log there is not repeated.
set -eu
lockstep=$1 data=$2 work=$3
shift 3
[ $# -gt 0 ] || set -- full-clothes full-tiles scratch-cifar10 frozen-few-clothes frozen-tiles frozen-insects \
	augment-few-clothes augment-tiles augment-insects convnext-few-clothes convnext-few-cifar10 convnext-few-fashion

mkdir -p "$work"
cd "$work"

# pretrained NETWORK MODE [EPOCHS] prints the rest of a job that fine-tunes one of timm's ResNets.
pretrained() {
	echo "data: {format: images, train: \"$folder/train\", test: \"$folder/test\", size: 96}"
	echo "model: {pretrained: \"hf://timm/$1.a1_in1k\", mode: $2}"
	[ $# -lt 3 ] || echo "epochs: $3"
}

convnext() {
	echo "data: {format: images, train: \"$folder/train\", test: \"$folder/test\", size: 64}"
	echo 'model: {pretrained: "hf://timm/convnext_pico.d1_in1k", mode: full}'
	echo 'epochs: 2'
}

scratch() {
	cat <<END
data: {format: images, train: "$folder/train", test: "$folder/test", size: 32, normalise: true}
augment: [{crop: 4}, flip]
model:
  - conv2d: {filters: 64, kernel: 4, stride: 2, padding: 1, bias: false}
  - batch_norm
  - relu
  - repeat:
      stages:
        - {filters: 64}
        - {filters: 128, stride: 2, shortcut: [{conv2d: {filters: 128, kernel: 1, stride: 2, bias: false, name: down}}, {batch_norm: {name: down_norm}}]}
        - {filters: 256, stride: 2, shortcut: [{conv2d: {filters: 256, kernel: 1, stride: 2, bias: false, name: down}}, {batch_norm: {name: down_norm}}]}
      layers:
        - residual:
            layers:
              - conv2d: {filters: \$filters, stride: \$stride, padding: 1, bias: false}
              - batch_norm
              - relu
              - conv2d: {filters: \$filters, padding: 1, bias: false}
              - batch_norm
            shortcut: \$shortcut
        - relu
  - global_avg_pool
  - dense
loss: cross_entropy
metrics: [accuracy]
optimizer: {sgd: {lr: 0.05, momentum: 0.9, nesterov: true, weight_decay: 0.0005}}
schedule: {cosine: {warmup: 50}}
epochs: 8
global_batch: 64
lanes: 4
END
}

# result JOB VARIANT SETTING SEED prints the test loss and the accuracy.
result() {
	run=$1-$2-$4
	if [ ! -e "$run.jsonl" ]; then
		"$lockstep" train "$1.yaml" --set "$3" --set seed="$4" --workers 1 --threads 1 --json \
			--runs none -o "$run.safetensors" >"$run.part"
		rm "$run.safetensors"
		mv "$run.part" "$run.jsonl"
	fi
	tail -1 "$run.jsonl" | jq -j '[.loss, .metrics.accuracy] | map(. * 1e4 | round / 1e4) | " \(.[0]) | \(.[1]) |"'
}

echo '| Job | Seed | Test loss, without | Accuracy, without | Test loss, with | Accuracy, with |'
echo '| --- | ---: | ---: | ---: | ---: | ---: |'
for job; do
	folder=$data/${job#*-}
	without=precision=float32 with=precision=mixed
	case $job in
	full-clothes) pretrained resnet18 full 2 ;;
	full-tiles) pretrained resnet50 full 6 ;;
	convnext-*) convnext ;;
	scratch-*) scratch ;;
	frozen-*) pretrained resnet50 frozen && with=precision=int8_training ;;
	augment-*) pretrained resnet18 full 10 && without='augment=[]' with='augment=[{resize_crop: {area: 0.8, ratio: 1.15}}]' ;;
	esac >"$job.yaml"
	echo "name: $job" >>"$job.yaml"

	for seed in 1 2 3; do
		printf '| %s | %s |' "$job" $seed
		result "$job" without "$without" $seed
		result "$job" with "$with" $seed
		echo
	done
done
