package e2e

import (
	"fmt"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// These are the data of small jobs, with a network for them.
const (
	onImages    = "data: {format: idx, train: {images: i, labels: l}}\nmodel: [flatten, {dense: 10}]\nloss: cross_entropy\n"
	onTwo       = "data: {format: csv, train: t.csv, target: y, columns: {y: category}}\nmodel: [{dense: 2}]\nloss: cross_entropy\n"
	onValues    = "data: {format: csv, train: t.csv, target: y}\nmodel: [{dense: 1}]\nloss: mse\n"
	onVector    = "data: {format: csv, train: t.csv, target: [y, z], columns: {y: number, z: number}, normalise_target: minmax}\nmodel: [{dense: 2}]\nloss: mse\n"
	onQuantiles = "data: {format: csv, train: t.csv, target: y}\nmodel: [dense]\nloss: {quantile: [0.1, 0.5, 0.9]}\n"
	onLabels    = "data: {format: csv, train: t.csv, target: y}\nmodel: [dense]\nloss: binary_cross_entropy\n"
	onWords     = "data: {format: csv, train: t.csv, target: y, columns: {y: category, x: text}, length: 9}\nmodel: [{embedding: 8}, {rnn: {units: 4, output: last}}, {dense: 4}]\nloss: cross_entropy\n"
	onPairs     = "data: {format: csv, train: t.csv, columns: {a: text, b: text}, inputs: {anchor: a, positive: b}, length: 9}\nmodel: [{embedding: 8}, sequence_pool]\nloss: contrastive\nmetrics: [retrieval_accuracy]\n"
	onItems     = "data: {format: interactions, train: t.csv, user: u, item: i}\nmodel: [{embedding: {dim: 4, from: items}}, {sequence_pool: {name: a}}, {embedding: {dim: 4, from: recent}}, " +
		"{sequence_pool: {name: b}}, {add: {from: [a, b]}}, dense]\nloss: {multinomial: {exclude: owned}}\n"
	onText = "data: {format: text, train: t.txt, length: 6}\nmodel: [{embedding: 4}, {dense: 12}]\nloss: cross_entropy\n"
)

// smallJobs returns jobs that together use every kind of the catalogue with its fields.
// Each consists of the data with a default network, and an override.
func smallJobs() [][2]string {
	jobs := [][2]string{
		{onImages, "model=[{conv2d: {filters: 2, kernel: 5, stride: 3, init: orthogonal}}, flatten, {dense: {units: 10, init: lecun_normal}}]"},
		{onImages, "model=[{reshape: [28, 28]}, {conv1d: {filters: 4, same: true, dilation: 2}}, global_max_pool, {dense: 10}]"},
		{onImages, "model=[{max_pool: 4}, {conv_transpose2d: {filters: 2, dilation: 2, init: he_uniform}}, {upsample: 2}, flatten, {dense: 10}]"},
		{onImages, "model=[{avg_pool: {size: 4, stride: 2, padding: 1}}, {pad: {before: 1, axis: 1}}, {slice: {axis: 1, end: 8}}, scale, flatten, {dense: {units: 10, lr_factor: 0.5}}]"},
		{onImages, "model=[{conv2d: {filters: 4, groups: 1}}, {channel_shuffle: 2}, batch_norm, {spatial_dropout: 0.3}, {group_norm: 2}, global_avg_pool, {dense: 10}]"},
		{onImages, "model=[{reshape: [14, 56]}, transpose, flatten, {gaussian_noise: 0.2}, {dense: 8}, layer_norm, {dropout: 0.3}, {dense: 10}]"},
		{onImages, "model=[{flatten: {name: f}}, {dense: {units: 8, name: a}}, {dense: {units: 8, from: f, name: b}}, {add: {from: [a, b], name: s}}, {multiply: {from: [a, b], name: m}}," +
			" {dot: {from: [s, m], name: d}}, {concat: {from: [s, m, d]}}, {dense: 10}]"},
		{onWords, "model=[{embedding: 8}, {positions: sinusoidal}, {attention: {heads: 2, padding: 0}}, {gru: {units: 8, bidirectional: true, padding: 0, state_init: orthogonal}}," +
			" {lstm: {units: 8, truncate: 4, output: last, init: glorot_uniform}}, {dense: 4}]"},
		{onImages, "model=[{avg_pool: 7}, {conv2d: {filters: 4, name: m}}, {reshape: [4, -1]}, transpose, {class_token: {name: t}}, {patch_positions: {grid: 3, from: m, name: p}}," +
			" {add: {from: [t, p], name: x}}, {relative_bias: {heads: 2, name: b}}, {dot_product_attention: {heads: 2, from: [x, x, x, b]}}, {sequence_pool: first}, {dense: 10}]"},
		{onWords, "model=[{embedding: 12}, {causal_conv: {name: x}}, {dense: {units: 2, name: g}}, {gated_delta_rule: {heads: 2, from: [x, g, g]}}, {sequence_pool: last}, {dense: 4}]"},
		{onImages, "model=[{reshape: [28, 28]}, class_token, {attention: {heads: 2}}, {sequence_pool: first}, {dense: 10}]"},
		{onWords, "model=[{embedding: {dim: 8, tokens: 5000, name: w}}, {token_types: {dim: 8, from: input, name: t}}, {add: {from: [w, t]}}, {positions: {size: 12, offset: 2}}, rms_norm," +
			" {dense: {units: 16, lora_rank: 2, lora_alpha: 4}}, {dot_product_attention: {heads: 2, kv_heads: 1, causal: true, rope_theta: 100, dropout: 0.1}}, {sequence_pool: last}, l2_norm, {dense: 4}]"},
		{onImages, "model=[flatten, {dense: 8}, {reshape: {shape: [2, 4], name: x}}, {parameter: {name: w}}, {subtract: {from: [x, w]}}, abs, {add: 1}, sqrt, log, {pow: 2}, {divide: 2}," +
			" {maximum: 0.1}, {minimum: {value: 2, name: m}}, {greater: {value: 0, from: x}}, {equal: 1}, {stop_gradient: {name: c}}, {where: {from: [c, m, x], name: y}}," +
			" {matmul: {from: [x, y], transposed: true}}, {reduce: mean}, flatten, {dense: 10}]"},
		{onWords, "model=[{to_numbers: {name: ids}}, {divide: 2}, floor, {minimum: {value: 3, name: i}}, {embedding: {dim: 4, tokens: 4, tensors: {weight: 'table[0:4]'}}}, {permute: [1, 0]}," +
			" {batch_norm: {affine: false, name: x}}, {gather: {from: [x, i]}}, sin, cos, erf, {reduce: mean}, {expand: [4, 4]}, {dense: {units: 4, tensors: {weight: 'table[0:4]'}}}, flatten, {dense: 4}]"},
		{onTwo, "loss={composed: {name: brier, like: cross_entropy, layers: [log_softmax, {exp: {name: p}}, {gather: {from: [p, target], name: q}}, {values: {of: 1, name: one}}, {subtract: {from: [one, q]}}, {pow: 2}]}}"},
		{onValues, "loss={composed: {name: relative, like: raw, divisor: size, layers: [{abs: {from: target, name: size}}, {subtract: {from: [output, target]}}, abs]}}"},
		{onWords, "model=[{embedding: 8}, {sequence_pool: max}, {dense: 4}]"},
		{onImages, "loss={cross_entropy: {label_smoothing: 0.1}}"}, {onTwo, "loss={cross_entropy: {class_weights: [1, 3], ignore: 1}}"}, {onImages, "loss={hinge: 0.5}"},
		{onValues, "loss=binary_cross_entropy"}, {onValues, "loss=mae"}, {onValues, "loss={huber: 0.5}"}, {onVector, "loss=kl_divergence"}, {onText, "loss=ctc"},
		{onValues, "model=[{piecewise_linear: {dim: 2, bins: 4, limit: 2}}, {ensemble: 3}, {dense: 4}, ensemble_head]"},
		{onQuantiles, "metrics=[coverage, rmse, r2, spearman]"}, {onLabels, "metrics=[micro_f1]"}, {onItems, "metrics=[recall_at_10, ndcg_at_10]"},
		{onImages, "metrics=[accuracy, {top_k: 3}, precision, {recall: 1}, f1, perplexity]"}, {onTwo, "metrics=[roc_auc, average_precision]"}, {onValues, "metrics=[mae, rmse, r2]"},
		{onImages, "augment=[{crop: 2}, {resize_crop: 0.5}, flip, {rotation: 10}, {colour: {brightness: 0.2, contrast: 0.2}}, erase, {noise: 0.1}, mixup]"},
		{onImages, "early_stop={metric: accuracy}"}, {onImages, "recipe=supervised"}, {onImages, "groups=[{match: .*bias, decay_factor: 0}, {match: '1.*', lr_factor: 0.1}]"},
		{onImages, "optimizer={sgd: {lr: 0.1, momentum: 0.9, nesterov: true, weight_decay: 0.01, l1: 0.01, clip_norm: 1, clip_value: 0.5, max_norm: 2, ema: 0.9}}"},
		{onWords, "optimizer={adamw: {lazy: true, clip_norm: 1}}"},
		{onImages, "workers={records: 3, features: 0}"}, {onWords, "metrics=[accuracy]"}, {onPairs, "lanes=1"},
	}
	for _, e := range nn.Catalogue() {
		switch e.Class {
		case "activation":
			jobs = append(jobs, [2]string{onValues, "model=[{dense: 4}, " + e.Name + ", {dense: 1}]"})
		case "optimizer", "schedule":
			if e.Name == "table" { // it has no default
				e.Name = "{table: {factors: [1, 0.5]}}"
			}
			jobs = append(jobs, [2]string{onTwo, e.Class + "=" + e.Name})
		}
	}
	return jobs
}

// TestEveryKindFromAJobFile trains three steps of jobs that together use every kind of
// the catalogue, in exact and in fast arithmetic. docs/reference/job/example-jobs.md covers the recipes and
// formats.
func TestEveryKindFromAJobFile(t *testing.T) {
	tier.From(t, tier.CI)
	named := map[string]bool{"gaussian_sample": true} // belongs to a recipe
	named["pack"], named["unpack"] = true, true       // they need arrays: see TestLengthsOfArrays in package cli
	for _, metric := range []string{"entity_f1", "entity_precision", "entity_recall"} {
		named[metric] = true // they need a pretrained model: see TestOneHashWithPretrainedModels
	}
	for i, small := range smallJobs() {
		for _, arithmetic := range []string{"exact", "fast"} {
			text := fmt.Sprintf("name: small\n%soptimizer: sgd\nepochs: 3\n", small[0])
			overrides := []string{"global_batch=6", "lanes=2", "arithmetic=" + arithmetic, small[1]}
			if _, test := map[string]bool{"early_stop={metric: accuracy}": true, "schedule=plateau": true}[small[1]]; test {
				overrides = append(overrides, "data.test={fraction: 0.2}", "metrics=[accuracy]")
			}
			spec, err := job.Decode("small.yaml", []byte(text), overrides)
			if err != nil {
				t.Fatalf("%v\n%s%s", err, text, small[1])
			}
			t.Run(fmt.Sprint(i, " ", small[1]), func(t *testing.T) { threeSteps(t, spec) })
			name(named, spec.Net.Model, spec.Net.Metrics, spec.Augment, []nn.Node{spec.Net.Loss, spec.Net.Optimizer, spec.Net.Schedule})
		}
	}
	for _, e := range (job.Reader{}).Catalogue() {
		if e.Class != "recipe" && e.Class != "format" && e.Class != "block" && !named[e.Name] {
			t.Errorf("%s %s: no job uses it", e.Class, e.Name)
		}
	}
}

func name(named map[string]bool, lists ...[]nn.Node) {
	for _, list := range lists {
		for _, n := range list {
			named[n.Kind] = true
			name(named, nn.Args(n.Fields).Nodes("layers"))
		}
	}
}
