package resolve_test

import (
	"math"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// counterRules says what a plan does with each number that may count steps or epochs.
func counterRules() map[string]string {
	return map[string]string{
		"are the plan":                        "job.epochs job.steps job.global_batch optimizer.lr feed.steps_per_epoch",
		"keep their fraction of the training": "optimizer.ema optimizer.lr_decay schedule.warmup schedule.every schedule.gamma schedule.patience",
		"keep their steps":                    "early_stop.patience local_steps.steps local_steps.outer_momentum recipe.discriminator_steps",
		"limit the batch":                     "layer.momentum start.step",
		"average the noise of steps, and stay unless scale_rate.go lowers them": "optimizer.beta1 optimizer.beta2 optimizer.momentum optimizer.rho " +
			"groups.beta1 groups.beta2 groups.momentum schedule.momentum",
		"follow the learning rate":      "optimizer.weight_decay optimizer.l1",
		"are fractions of the training": "job.batch_norm_window schedule.hold schedule.peak schedule.max_warmup schedule.at schedule.length",
		"change no result":              "checkpoint.every workers.verify workers.features",
		"describe the data":             "job.draws format.stride start.epoch",
		"count nothing": "optimizer.epsilon optimizer.clip_norm optimizer.clip_value optimizer.max_norm optimizer.adamw_lr_factor optimizer.initial " +
			"schedule.start schedule.end schedule.factors schedule.min_delta early_stop.min_delta local_steps.outer_lr " +
			"layer.stride layer.step layer.lora_rank layer.lora_alpha layer.lora_dropout",
	}
}

func TestEveryCounterHasARule(t *testing.T) {
	var ruled []string
	for _, fields := range counterRules() {
		ruled = append(ruled, strings.Fields(fields)...)
	}

	counts := regexp.MustCompile(`\b(steps?|epochs?|updates?|evaluations?|passes|momentum|running mean|moving|beta\d)\b|^(optimizer|schedule|early_stop|local_steps)\.`)
	found := map[string]bool{}
	var check func(owner string, fields []nn.Field)
	check = func(owner string, fields []nn.Field) {
		for _, f := range fields {
			check(f.Name, f.Fields)
			name := owner + "." + f.Name
			numeric := slices.Contains([]string{nn.TypeInteger, nn.TypeIntegers, nn.TypeNumber, nn.TypeNumbers}, f.Type)
			found[name] = true
			if numeric && counts.MatchString(name+" "+f.Summary) && !slices.Contains(ruled, name) {
				t.Errorf("%s (%s) may count steps or epochs: give it a rule in scale_counters.go, and list it in counterRules", name, f.Summary)
			}
		}
	}
	check("job", job.Schema())
	for _, e := range (job.Reader{}).Catalogue() {
		check(e.Class, e.Fields)
	}

	for _, name := range ruled {
		if !found[name] {
			t.Errorf("%s is not a field", name)
		}
	}
}

func TestPlansAdjustCounters(t *testing.T) {
	t.Parallel()
	root := scaleRoot(t)
	text := tunedLayers + "data.validation: {fraction: 0.1}\nearly_stop: {patience: 5}\n"
	plan := func(sets ...string) (j *prepare.Job, steps, epochs int) {
		j = resolved(t, root, text, append(sets, eight, adjustAll)...)
		steps, epochs = j.Length()
		return j, steps, epochs
	}
	plain := resolved(t, root, text)
	plainSteps, plainEpochs := plain.Length()

	j, steps, epochs := plan("schedule={plateau: {patience: 100}}", "optimizer={adagrad: {lr_decay: 0.001}}")
	if j.Spec.GlobalBatch < 4*plain.Spec.GlobalBatch || epochs <= plainEpochs {
		t.Fatalf("the plan is too like the job:\n%s", j.Spec.Canonical())
	}
	patience := nn.Args(j.Spec.Net.EarlyStop.Fields).Int("patience")
	if more := patience*j.StepsPerEpoch() - 5*plain.StepsPerEpoch(); more < 0 || more >= j.StepsPerEpoch() {
		t.Errorf("early stopping waits for %d more steps", more)
	}
	if got, want := j.Spec.Value("schedule.plateau.patience").(int64), int64(100*epochs/plainEpochs); got != want && got != want+1 {
		t.Errorf("a plateau takes %d epochs, want %d", got, want)
	}
	if got, want := j.Spec.Value("optimizer.adagrad.lr_decay").(float64)*float64(steps), 0.001*float64(plainSteps); math.Abs(got-want) > 1e-6 {
		t.Errorf("the rate decays by %g, want %g", got, want)
	}

	if _, steps, _ := plan("model[1].batch_norm.momentum=0.0001"); steps < 100_000 {
		t.Errorf("%d steps are too few for statistics that span 10,000", steps)
	}
	if j, _, _ := plan("groups=[{match: .*bias, schedule: {cosine: {warmup: 500}}}]"); j.Spec.GlobalBatch != plain.Spec.GlobalBatch {
		t.Errorf("a group with its own warm-up has a batch of %d", j.Spec.GlobalBatch)
	}
}

func TestPlansKeepTheBatchOfAJobThatStartsWithinAnEpoch(t *testing.T) {
	t.Parallel()
	j := resolved(t, scaleRoot(t), tunedLayers)
	for _, step := range []int{0, 5} {
		j.Spec.Start.Step = step
		p := resolve.NewPlanner(fitted(j), job.Scale{Adjust: job.AdjustableSettings()})
		_, keeps := p.Variant(8, 1)
		if _, grows := p.Variant(8, 4); !keeps || grows != (step == 0) {
			t.Errorf("from step %d: a plan with the same batch: %t; with a larger one: %t", step, keeps, grows)
		}
	}
}

// While the raised rate is held, running statistics are stale and evaluations erratic. They must not end the job.
func TestPlansWithBatchNormTrainUntilTheRateFalls(t *testing.T) {
	t.Parallel()
	root := scaleRoot(t)
	const stops = "data.validation: {fraction: 0.1}\nearly_stop: {patience: 1}\n"
	for sets, want := range map[string]bool{
		"optimizer={adamw: 0.01}":       true,
		"optimizer={sgd: 0.01}":         true,
		"schedule=one_cycle":            true,
		"schedule=constant":             false,
		"schedule={step: {every: 500}}": false,
		"model[1]=relu":                 false,
	} {
		j := resolved(t, root, tunedLayers+stops, eight, adjustAll, sets)
		_, epochs := j.Length()
		patience := nn.Args(j.Spec.Net.EarlyStop.Fields).Int("patience")
		if j.Spec.GlobalBatch == 128 || (patience >= epochs) != want {
			t.Errorf("%s: a patience of %d for %d epochs in batches of %d", sets, patience, epochs, j.Spec.GlobalBatch)
		}
		if note := j.ScaleNote(); strings.Contains(note, "no longer stops early") != want {
			t.Errorf("%s: %s", sets, note)
		}
	}
}

func TestPlansUndoTheGrowthOfASummedLoss(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	root := scaleRoot(t)
	plan := func(reduction string, sets ...string) *job.Spec {
		loss := "loss={composed: {name: total, like: raw, reduction: " + reduction + ", layers: [{subtract: {from: [output, target]}}, {pow: 2}, reduce]}}"
		return resolved(t, root, tunedLayers, append([]string{eight, adjustAll, loss}, sets...)...).Spec
	}

	for kind, powers := range map[string]map[string]float64{
		"sgd":   {"lr": -1, "weight_decay": 1, "clip_norm": 1},
		"adam":  {"lr": 0, "weight_decay": 1, "clip_norm": 1},
		"adamw": {"lr": 0, "weight_decay": 0, "clip_norm": 1},
	} {
		optimizer := "optimizer={" + kind + ": {lr: 0.01, weight_decay: 0.001, clip_norm: 5}}"
		mean, sum := plan("mean", optimizer), plan("sum", optimizer)
		growth := float64(sum.GlobalBatch) / 128
		if growth == 1 || mean.GlobalBatch != sum.GlobalBatch {
			t.Fatalf("%s: the batches are %d and %d", kind, mean.GlobalBatch, sum.GlobalBatch)
		}
		for name, power := range powers {
			got, want := nn.Args(sum.Net.Optimizer.Fields).Float(name), nn.Args(mean.Net.Optimizer.Fields).Float(name)*math.Pow(growth, power)
			if got != want || got == 0 {
				t.Errorf("%s: %s is %g, want %g", kind, name, got, want)
			}
		}
	}

	if got := plan("sum", "scale.adjust=[global_batch, lanes, warmup, epochs]").GlobalBatch; got != 128 {
		t.Errorf("SGD with a fixed rate has a batch of %d", got)
	}
}
