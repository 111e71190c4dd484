#!/bin/sh
# Trains the small models of the tests and examples of this package, from data that are
# made here. Run it in this folder: sh make.sh [PATH OF lockstep]
#
#	flats      rents of flats by area, city and age; some ages are missing
#	fruit      apple, lemon or plum by weight and width
#	proverb    a text that says the same over and over again
#	crosses    images of 4x4 pixels with a row and a column of light
#
# old.safetensors is the model of flats as release 0.1 (commit c049d14) wrote it; it does
# not hold its job, which is flats.yaml.
set -e
here=$PWD
lockstep=${1:-go run github.com/lockstep-ml/lockstep/cmd/lockstep}
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT

train() { $lockstep train "$1" --data-root "$work" --workers 1 --out "$here/${2:-$(basename "$1" .yaml)}.safetensors"; }

awk 'BEGIN { print "id,area,city,age,rent"; split("Bern Basel Chur", city)
	for (i = 0; i < 120; i++) { a = 20 + i*37%100; c = 1 + i%3; age = i*13%60
		printf "%d,%d,%s,%s,%d\n", i, a, city[c], i%10 == 7 ? "" : age, 300 + 12*a - 100*c - 4*age } }' > "$work/flats.csv"
train flats.yaml

awk 'BEGIN { print "weight,width,kind"; split("apple lemon plum", kind); split("180 110 50", weight); split("8 6 4", width)
	for (i = 0; i < 90; i++) { k = 1 + i%3; printf "%d,%.1f,%s\n", weight[k] + i*7%31 - 15, width[k] + (i*11%13 - 6)/10, kind[k] } }' > "$work/fruit.csv"
cat > "$work/fruit.yaml" <<'JOB'
name: fruit
data: {format: csv, train: fruit.csv, target: kind, columns: {kind: category}}
model: [{dense: 8}, relu, {dense: 3}]
loss: cross_entropy
optimizer: {adam: 0.02}
epochs: 30
global_batch: 16
metrics: [accuracy]
JOB
train "$work/fruit.yaml"

awk 'BEGIN { for (i = 0; i < 60; i++) printf "many hands make light work. " }' > "$work/proverb.txt"
cat > "$work/proverb.yaml" <<'JOB'
name: proverb
data: {format: text, train: proverb.txt, length: 8, stride: 3}
model: [{embedding: 8}, {gru: 20}, {dense: {units: 20}}]
loss: cross_entropy
optimizer: {adam: 0.03}
epochs: 8
global_batch: 16
JOB
train "$work/proverb.yaml"

printf "$(awk 'BEGIN { printf "\\0\\0\\010\\003\\0\\0\\0\\240\\0\\0\\0\\004\\0\\0\\0\\004"
	for (i = 0; i < 160; i++) for (y = 0; y < 4; y++) for (x = 0; x < 4; x++) printf y == i%4 || x == int(i/4)%4 ? "\\377" : "\\000" }')" > "$work/crosses"
cat > "$work/crosses.yaml" <<'JOB'
name: crosses
data: {format: idx, train: {images: crosses}}
model: [flatten, {dense: 24}, relu, {dense: 6}, {gaussian_sample: {beta: 0.02}}, {dense: 24}, relu, {dense: 16}]
recipe: variational_autoencoder
loss: binary_cross_entropy
optimizer: {adam: 0.01}
epochs: 200
global_batch: 32
JOB
train "$work/crosses.yaml"
