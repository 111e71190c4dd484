//go:build linux

package main

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

const (
	languageModel = "HuggingFaceTB/SmolLM2-135M-Instruct"
	sentenceModel = "sentence-transformers/all-MiniLM-L6-v2"
)

// network describes one neural network of the benchmark, which gets one row in the result tables.
type network struct {
	name, title, group string
	file               string   // file is the base name of the job file in jobs/. It defaults to name.
	sets               []string // sets holds overrides for the job file.
	data               source
	batch              int // batch must match the job's global_batch.
	dropout            bool
	// step is the approximate time of one step on two cores. It converts a job's target duration into a number of steps
	// that is the same on all machines.
	step time.Duration
}

// The networks are divided into these groups. The report gives a geometric mean for each group.
const (
	mainGroup    = "main"
	secondGroup  = "second"
	similarGroup = "similar"
	tablesGroup  = "recommenders"
	promptsGroup = "prompts"
)

func networks() []network {
	const ms = time.Millisecond
	photos, ratings := photoSource(), ratingSource()
	return []network{
		{name: "resnet18", title: "ResNet-18", group: mainGroup, data: photos, batch: 16, step: 1100 * ms},
		{name: "resnet50", title: "ResNet-50", group: mainGroup, data: photos, batch: 16, step: 3100 * ms},
		{name: "mobilenetv2", title: "MobileNetV2", group: mainGroup, data: photos, batch: 16, step: 700 * ms, dropout: true},
		{name: "convnext", title: "ConvNeXt-T", group: mainGroup, data: photos, batch: 16, step: 4200 * ms},
		{name: "gpt128", title: "GPT 4 x 768, 128 tokens", group: mainGroup, data: characterSource(128), batch: 8, step: 1700 * ms},
		{name: "gpt1024", title: "GPT 4 x 768, 1,024 tokens", group: mainGroup, data: characterSource(1024), batch: 8, step: 14600 * ms},
		{name: "minilm", title: "MiniLM, full, 16 tokens", group: mainGroup, data: intentSource(sentenceModel, 16), batch: 32, step: 320 * ms, dropout: true},
		{name: "smollm2", title: "SmolLM2-135M, LoRA", group: mainGroup, data: tokenSource(languageModel), batch: 8, step: 5700 * ms},

		{name: "resnet34", title: "ResNet-34", group: secondGroup, data: photos, batch: 16, step: 2000 * ms},
		{name: "mobilenetv3", title: "MobileNetV3-Large", group: secondGroup, data: photos, batch: 16, step: 550 * ms, dropout: true},
		{name: "efficientnet", title: "EfficientNet-B0", group: secondGroup, data: photos, batch: 16, step: 1000 * ms, dropout: true},
		{name: "densenet121", title: "DenseNet-121", group: secondGroup, data: photos, batch: 16, step: 2800 * ms},
		{name: "gpt256", title: "GPT 4 x 768, 256 tokens", group: secondGroup, data: characterSource(256), batch: 8, step: 3400 * ms},
		{name: "vit-tiny", title: "ViT-Ti/16", group: secondGroup, data: photos, batch: 16, step: 1400 * ms},
		{name: "regnet", title: "RegNetX-400MF", group: secondGroup, data: photos, batch: 16, step: 600 * ms},

		{name: "resnext50", title: "ResNeXt-50", group: similarGroup, data: photos, batch: 16, step: 4000 * ms},
		{name: "unet", title: "U-Net", group: similarGroup, data: photos, batch: 2, step: 3000 * ms},
		{name: "vit", title: "ViT-B/16, full", group: similarGroup, data: photos, batch: 8, step: 8500 * ms},
		{name: "distilbert", title: "DistilBERT, full, 64 tokens", group: similarGroup, data: intentSource("distilbert/distilbert-base-uncased", 64), batch: 16, step: 2800 * ms, dropout: true},
		{name: "distilbert-short", title: "DistilBERT, full, 16 tokens", group: similarGroup, data: intentSource("distilbert/distilbert-base-uncased", 16), batch: 32, step: 1500 * ms, dropout: true,
			file: "distilbert", sets: []string{"global_batch=32"}},
		{name: "distilgpt2", title: "distilgpt2, full", group: similarGroup, data: tokenSource("distilbert/distilgpt2"), batch: 8, step: 6200 * ms, dropout: true},

		{name: "recommender", title: "recommender, AdamW", group: tablesGroup, data: ratings, batch: 1024, step: 20 * ms},
		{name: "recommender-lazy", title: "recommender, lazy Adam", group: tablesGroup, data: ratings, batch: 1024, step: 3 * ms,
			file: "recommender", sets: []string{"optimizer={adam: {lr: 0.0001, lazy: true}}"}},

		{name: "smollm2-intents", title: "SmolLM2-135M, LoRA, 30 intents in the prompt", group: promptsGroup, data: chatSource(languageModel), batch: 8, step: 6500 * ms},
	}
}

// withoutPeer returns the networks that have no PyTorch version in peer.py. They run only if they are requested by
// name.
func withoutPeer() []network {
	const ms = time.Millisecond
	return []network{
		{name: "lstm", title: "LSTM 256", data: characterSource(128), batch: 16, step: 60 * ms},
		{name: "mlp", title: "MLP 3 x 512", data: ratingSource(), batch: 256, step: 20 * ms},
		{name: "minilm-short", title: "MiniLM, full, short texts", file: "minilm", data: intentSource(sentenceModel, 0), batch: 32, step: 320 * ms},
	}
}

func (n network) path() string { return "bench/large/jobs/" + cmp.Or(n.file, n.name) + ".yaml" }

// withBatch returns a copy of the network with the given global batch size. If batch is 0, the network is unchanged.
func (n network) withBatch(batch int) network {
	if batch > 0 {
		n.batch, n.sets = batch, slices.Concat(n.sets, []string{fmt.Sprint("global_batch=", batch), fmt.Sprint("lanes=", min(batch, 8))})
	}
	return n
}

// choose returns the networks that the first argument lists, by their own name or their group's. If that list is empty,
// it uses the default list, normal. If both are empty, it returns all networks that have a PyTorch version.
func choose(names []string, normal ...string) (chosen []network, err error) {
	if len(names) == 0 {
		names = normal
	}
	if len(names) == 0 {
		return networks(), nil
	}
	for _, name := range names {
		named := slices.DeleteFunc(append(networks(), withoutPeer()...), func(n network) bool { return n.name != name && n.group != name })
		if len(named) == 0 {
			return nil, fmt.Errorf("no network or group %q: see bench/large/networks.go", name)
		}
		chosen = append(chosen, named...)
	}
	return chosen, nil
}
