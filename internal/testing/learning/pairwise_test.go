package learning

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

var seed = flag.Uint64("seed", 1, "chooses the jobs and their initial weights")

// A model turns the records of a task into 8 features. Its first layer with parameters is named first.
var models = []struct{ name, task, layers string }{
	{"mlp", "numbers", "{dense: {units: 8, name: first}}, relu, {dropout: 0.1}"},
	{"batch norm", "offset", "{dense: {units: 8, bias: false, name: first}}, batch_norm, relu, {dense: {units: 8, bias: false}}, batch_norm"},
	{"residual", "numbers", "{dense: {units: 8, name: first}}, {residual: [layer_norm, {dense: 8}, gelu]}"},
	{"gated", "numbers", "{dense: {units: 8, name: first}}, {sigmoid: {name: gate}}, {parameter: {initial: 1, name: gain}}, {multiply: {from: [gain, gate], name: open}}, {multiply: {from: [open, first]}}"},
	{"ids", "ids", "{embedding: {dim: 4, deviation: 0.3, name: first}}, flatten"},
	{"mean pool", "words", "{embedding: {dim: 8, name: first}}, transpose, global_avg_pool"},
	{"conv", "words", "{embedding: {dim: 8, name: first}}, transpose, {conv1d: {filters: 8, kernel: 3, same: true}}, relu, global_max_pool"},
	{"attention", "words", "{embedding: {dim: 8, name: first}}, positions, {attention: {heads: 1, padding: 0}}, sequence_pool"},
	{"lstm", "words", "{embedding: {dim: 8, name: first}}, {lstm: {units: 8, padding: 0, output: last, truncate: 4}}"},
	{"gru", "words", "{embedding: {dim: 8, name: first}}, {gru: {units: 4, padding: 0, bidirectional: true}}, {sequence_pool: max}"},
}

// The factors of a job, in the order of factors.
const (
	model = iota
	length
	optimizer
	option
	ema
	lazy
	gradients
	localSteps
	weights
	frozen
	head
	loss
	schedule
	sampler
)

var factors = [...][]string{
	model:  modelNames(),
	length: {"4", "48"}, // of padded texts, which have 2 to 4 words
	optimizer: {"sgd: {lr: 0.3", "sgd: {lr: 0.05, momentum: 0.9, weight_decay: 0.0001", "sgd: {lr: 0.05, momentum: 0.9, nesterov: true",
		"adam: {lr: 0.02", "adam: {lr: 0.02, beta1: 0.8, beta2: 0.95, weight_decay: 0.0001", "adamw: {lr: 0.02", "lamb: {lr: 0.03", "lion: {lr: 0.006, weight_decay: 0.1",
		"rmsprop: {lr: 0.01", "rmsprop: {lr: 0.01, centred: true", "rmsprop: {lr: 0.004, momentum: 0.7", "adagrad: {lr: 0.2, initial: 0.001, lr_decay: 0.001",
		"muon: {lr: 0.04, adamw_lr_factor: 0.5", "adadelta: {lr: 1, epsilon: 0.0001"},
	option:    {"", ", clip_norm: 1", ", clip_value: 0.2", ", l1: 0.00001", ", max_norm: 3"},
	ema:       {"", ", ema: 0.99"},
	lazy:      {"", ", lazy: true"},
	gradients: {"int32", "int16", "int8", "int4"},
	localSteps: {"", "local_steps: 5", "local_steps: {steps: 3, outer_lr: 0.7, outer_momentum: 0.5}",
		"local_steps: {steps: 12, optimizer_state: restart}"},
	weights: {"", "weighted"},
	frozen:  {"", "mix.*", "first.weight"},
	head:    {"plain", "tied", "two outputs"},
	loss: {"cross_entropy", "{composed: {name: focal, like: cross_entropy, layers: [{log_softmax: {name: all}}, {gather: {from: [all, target], name: right}}, " +
		"exp, {subtract: {value: 1, name: miss}}, {multiply: {from: [miss, right]}}]}}"},
	schedule: {"cosine: {warmup: 10}", "linear: {warmup: 10}", "table: {factors: [0.1, 1, 0.01], at: [0, 10, 149]}"},
	sampler: {"lanes: 2\nepochs: 10",
		"lanes: 3\nepochs: 10\nshuffle: none", // the classes alternate, so each of two lanes would see only one
		"lanes: 2\nepochs: 22\ndraws: 2\ndrop_last: true"},
}

func modelNames() (names []string) {
	for _, m := range models {
		names = append(names, m.name)
	}
	return names
}

// choice holds the index of a value for each factor.
type choice [len(factors)]int

func (c choice) value(factor int) string { return factors[factor][c[factor]] }

// refusal returns a part of the error with which the job must be refused, or "".
func (c choice) refusal() string {
	switch local := c[localSteps] > 0; {
	case c[lazy] > 0 && strings.HasPrefix(c.value(optimizer), "lamb"):
		return "lazy"
	case c[lazy] > 0 && c[ema] > 0:
		return "does not work with lazy"
	case local && c[ema] > 0:
		return "does not work with local_steps"
	case strings.Contains(c.value(localSteps), "restart") && strings.HasPrefix(c.value(optimizer), "adadelta"):
		return "adadelta does not work with optimizer_state"
	}
	return ""
}

// jobFile returns the text of the job.
func (c choice) jobFile() string {
	m := models[c[model]]
	data := fmt.Sprintf("train: %s%s.csv, test: %[1]s-test.csv, ", m.task, c.value(weights))
	data += map[string]string{"numbers": "normalise: none, columns: {", "offset": "normalise: none, columns: {",
		"ids": "columns: {user: id, item: id, ", "words": "length: " + c.value(length) + ", columns: {text: text, "}[m.task]
	if c[weights] > 0 {
		data += "y: category}, weight: w"
	} else {
		data += "y: category, w: ignore}"
	}
	layers, outputs := m.layers+", {dense: {units: 8, init: orthogonal, name: mix}}, {tanh: {name: features}}", "loss: "+c.value(loss)+"\nmetrics: [accuracy]"
	switch c.value(head) {
	case "tied":
		layers += ", {dense: {units: 8, tie: mix}}"
	case "two outputs":
		layers += ", {dense: {units: 2, name: other}}, {dense: {units: 8, from: features}}"
		outputs = "outputs: [{from: out, loss: " + c.value(loss) + ", metrics: [accuracy]}, {from: other, loss: hinge, weight: 0.5, metrics: [accuracy]}]"
	}
	text := fmt.Sprintf("name: pair\nseed: %d\ndata: {format: csv, target: y, %s}\nmodel: [%s, {dense: {units: 2, name: out}}]\n%s\n", *seed, data, layers, outputs)
	if c[frozen] > 0 {
		text += fmt.Sprintf("groups: [{match: '%s', lr_factor: 0}]\n", c.value(frozen))
	}
	return text + fmt.Sprintf("optimizer: {%s%s%s%s}}\ngradients: %s\n%s\nschedule: {%s}\n%s\nglobal_batch: 32\n",
		c.value(optimizer), c.value(option), c.value(ema), c.value(lazy), c.value(gradients), c.value(localSteps), c.value(schedule), c.value(sampler))
}

// pair is two factors, each with a value.
type pair [4]int

func (c choice) pairs() (all []pair) {
	for a := range c {
		for b := range a {
			all = append(all, pair{a, c[a], b, c[b]})
		}
	}
	return all
}

// allPairs returns jobs in which every pair of values occurs: in a job that trains, if there is
// one. Each is the random candidate that adds the most pairs.
func allPairs(random *rand.Rand) (jobs []choice) {
	seen := map[pair]bool{}
	cover := func(p pair, refused bool) {
		var best choice
		gain := 0
		for range 30 {
			var c choice
			for f := range c {
				c[f] = random.IntN(len(factors[f]))
			}
			c[p[0]], c[p[2]] = p[1], p[3]
			if n := len(slices.DeleteFunc(c.pairs(), func(p pair) bool { return seen[p] })); n > gain && (refused || c.refusal() == "") {
				best, gain = c, n
			}
		}
		if gain > 0 {
			jobs = append(jobs, best)
			for _, p := range best.pairs() {
				seen[p] = true
			}
		}
	}
	for _, refused := range []bool{false, false, true} {
		for _, p := range everyPair() {
			if !seen[p] {
				cover(p, refused)
			}
		}
	}
	return jobs
}

// everyPair lists all pairs, first those of the factors with the most values.
func everyPair() (all []pair) {
	for a := range factors {
		for b := range a {
			for i := range len(factors[a]) * len(factors[b]) {
				all = append(all, pair{a, i % len(factors[a]), b, i / len(factors[a])})
			}
		}
	}
	size := func(p pair) int { return len(factors[p[0]]) * len(factors[p[2]]) }
	slices.SortStableFunc(all, func(p, q pair) int { return size(q) - size(p) })
	return all
}

const (
	minAccuracy = 0.85 // on the test data; guessing gives 0.5
	maxWeight   = 10.0
)

func TestEveryPairOfFeaturesLearns(t *testing.T) {
	root := writeTasks(t)
	jobs := allPairs(rand.New(rand.NewPCG(*seed, 0)))
	for i := range factors[optimizer] { // how far a moving average is from the weights depends on the optimizer
		jobs = append(jobs, choice{model: slices.Index(factors[model], "batch norm"), ema: 1, optimizer: i})
	}
	for i, c := range tier.Sample(t, tier.CI, 3, tier.Every(4, jobs)) {
		t.Run(fmt.Sprint(i, " ", c.value(model)), func(t *testing.T) {
			defer func() {
				if t.Failed() {
					t.Log(c.jobFile())
				}
			}()
			job, err := prepareJob(t, root, c.jobFile())
			if want := c.refusal(); (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
				t.Fatalf("error %v, want %q", err, want)
			}
			if err == nil {
				c.check(t, train(t, job))
			}
		})
	}
}

// Positions beyond the texts move only by their decay, so the unit of their table is tiny, and its integers are large.
// Those must not coarsen the sums of the embedding before it.
func TestRoundedSumsOfOneTensorSpareTheNext(t *testing.T) {
	tier.From(t, tier.CI)
	root := writeTasks(t)
	for width, rates := range map[string][]string{"int8": {"0.05", "0.057"}, "int4": {"0.051", "0.056"}} {
		for _, rate := range rates {
			c := choice{model: slices.Index(factors[model], "attention"), length: 1, optimizer: 1, option: 3, lazy: 1, localSteps: 1,
				gradients: slices.Index(factors[gradients], width)}
			job, err := prepareJob(t, root, strings.Replace(c.jobFile(), "lr: 0.05", "lr: "+rate, 1))
			check(t, err)
			if r := train(t, job); r.largest > 3 {
				t.Errorf("%s with a rate of %s: a weight reached %.3g; with int32 the largest is 2.3", width, rate, r.largest)
			}
		}
	}
}

// precision: int8 needs a wide frozen layer, which these jobs get.
func TestEveryFeatureLearnsInInt8(t *testing.T) {
	tier.From(t, tier.CI)
	learnInPrecision(t, "int8", "{dense: 64}, {dense: {units: 64, bias: false, init: orthogonal, lr_factor: 0, name: quantized}}, tanh, ")
}

// precision: mixed needs a wide trained layer with many rows. The rows are pooled, because the curvature of the
// loss grows with the inputs of the head: from 512 of them on, sgd with a rate of 0.3 often diverges, in float32 too.
func TestEveryFeatureLearnsInMixedPrecision(t *testing.T) {
	tier.From(t, tier.CI)
	learnInPrecision(t, "mixed", "{dense: 512}, {reshape: [4, 128]}, {dense: {units: 128, bias: false, init: orthogonal, lr_factor: 1}}, tanh, sequence_pool, ")
}

// learnInPrecision trains jobs that have every value of every factor, with further layers before the last.
func learnInPrecision(t *testing.T, precision, layers string) {
	const last = "{dense: {units: 2, name: out}}]"
	root, seen := writeTasks(t), map[[2]int]bool{}
	for i, c := range tier.Every(20, allPairs(rand.New(rand.NewPCG(*seed, 0)))) {
		before := len(seen)
		for f := 0; f < len(c) && c.refusal() == ""; f++ {
			seen[[2]int{f, c[f]}] = true
		}
		if len(seen) == before {
			continue
		}
		t.Run(fmt.Sprint(i, " ", c.value(model)), func(t *testing.T) {
			text := strings.Replace(c.jobFile(), last, layers+last, 1)
			if strings.HasPrefix(c.value(optimizer), "adagrad") { // its rate suits 8 inputs: with 128, the first steps saturate the tanh
				text = strings.Replace(text, "orthogonal, lr_factor: 1}", "orthogonal, lr_factor: 0.0625}", 1)
			}
			t.Log(text)
			job, err := prepareJob(t, root, text+"precision: "+precision+"\n")
			check(t, err)
			if job.Plan.Int8Weights()+job.Plan.MixedWeights() == 0 {
				t.Fatal("the precision has no effect")
			}
			if c.check(t, train(t, job)); t.Failed() { // tells a fault of the precision from an unstable job
				job, err = prepareJob(t, root, text)
				check(t, err)
				r := train(t, job)
				t.Logf("in float32: accuracy %.3f, largest weight %.2f", r.accuracy, r.largest)
			}
		})
	}
}

func (c choice) check(t *testing.T, r result) {
	t.Logf("accuracy %.3f, largest weight %.2f", r.accuracy, r.largest)
	if len(r.accuracy) == 0 || !(slices.Min(r.accuracy) >= minAccuracy) {
		t.Errorf("accuracy %.3f, want at least %v", r.accuracy, minAccuracy)
	}
	if r.largest > maxWeight || math.IsNaN(r.largest) {
		t.Errorf("a weight reached %.3g", r.largest)
	}
	for i, before := range r.initial {
		isFrozen := before.Name == "quantized.weight" || c[frozen] > 0 && strings.HasPrefix(before.Name, strings.TrimSuffix(c.value(frozen), "*"))
		if moved := distance(before.F32, r.final[i].F32); isFrozen && moved != 0 || !isFrozen && moved < 1e-4 {
			t.Errorf("%s (frozen: %t) moved by %g", before.Name, isFrozen, moved)
		}
	}
}
