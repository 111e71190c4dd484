//go:build linux

package main

import (
	"fmt"
	"slices"
)

// network is a row of the benchmark.
type network struct {
	name, title string
	file        string   // in jobs/; by default the name
	batch       int      // as in the job file
	sets        []string // changes to the job file
	// warmUp steps are not timed: they compile, map memory and settle exponents.
	warmUp, steps int
	peerWarmUp    int // if PyTorch needs another number, such as to compile for all lengths
}

func networks() []network {
	return []network{
		{name: "resnet18", title: "ResNet-18", batch: 16, warmUp: 2, steps: 4},
		{name: "resnet50", title: "ResNet-50", batch: 16, warmUp: 2, steps: 2},
		{name: "mobilenetv2", title: "MobileNetV2", batch: 16, warmUp: 2, steps: 4},
		{name: "convnext", title: "ConvNeXt-T", batch: 16, warmUp: 2, steps: 2},
		{name: "gpt128", title: "GPT 4 x 768, 128 tokens", batch: 8, warmUp: 2, steps: 4},
		{name: "gpt1024", title: "GPT 4 x 768, 1,024 tokens", batch: 8, warmUp: 1, steps: 1},
		{name: "minilm", title: "MiniLM, full", batch: 32, warmUp: 4, steps: 20, peerWarmUp: 24},
		// LoRA repeats its second step, in which A has its first gradient.
		{name: "smollm2", title: "SmolLM2-135M, LoRA", batch: 8, warmUp: 2, steps: 2},
		// The recommenders warm up for an epoch, because rows that no step has used yet cost less. Their
		// timed steps span an epoch, so that a checkpoint and its upload have their true weight.
		{name: "recommender", title: "recommender, AdamW", batch: 1024, warmUp: 590, steps: 700, peerWarmUp: 5},
		{name: "recommender-lazy", title: "recommender, lazy Adam", batch: 1024, file: "recommender", warmUp: 590, steps: 700, peerWarmUp: 590,
			sets: []string{"optimizer={adam: {lr: 0.0001, lazy: true}}"}},
	}
}

// similarNetworks show whether the speed of the others carries over.
func similarNetworks() []network {
	return []network{
		{name: "resnext50", title: "ResNeXt-50", batch: 16, warmUp: 2, steps: 2},
		{name: "efficientnet", title: "EfficientNet-B0", batch: 16, warmUp: 2, steps: 4},
		// ViT repeats its first three steps, while its exponents settle.
		{name: "vit", title: "ViT-B/16, full", batch: 8, warmUp: 3, steps: 3},
		{name: "distilbert", title: "DistilBERT, full", batch: 32, warmUp: 4, steps: 10, peerWarmUp: 24},
		{name: "distilgpt2", title: "distilgpt2, full", batch: 8, warmUp: 2, steps: 2},
	}
}

func (n network) path() string {
	if n.file == "" {
		n.file = n.name
	}
	return "bench/large/jobs/" + n.file + ".yaml"
}

// choose returns the named networks; without names those of normal, or else the main ones. The name
// "similar" stands for the similar networks.
func choose(names []string, normal ...string) (chosen []network, err error) {
	all := slices.Concat(networks(), similarNetworks())
	if len(names) == 0 {
		names = normal
	}
	if len(names) == 0 {
		return networks(), nil
	}
	for _, name := range names {
		if name == "similar" {
			chosen = append(chosen, similarNetworks()...)
			continue
		}
		i := slices.IndexFunc(all, func(n network) bool { return n.name == name })
		if i < 0 {
			return nil, fmt.Errorf("no network %q: see bench/large/jobs", name)
		}
		chosen = append(chosen, all[i])
	}
	return chosen, nil
}
