package resolve_test

import (
	"bytes"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

const (
	ownLayers = "data: {format: csv, train: numbers.csv, target: y}\nmodel: [{dense: 256}, batch_norm, relu, {dense: 256}, relu, {dense: 1}]\nloss: mse\n"
	// tunedLayers names all settings, and is long enough for many machines.
	tunedLayers = ownLayers + "global_batch: 128\nlanes: 2\nepochs: 2000\noptimizer: {sgd: {lr: 0.01}}\nschedule: {cosine: {warmup: 100}}\n"
	eight       = "scale={machines: 8, cores: 1}"
	adjustAll   = "scale.adjust=[global_batch, lanes, lr, warmup, epochs]"
)

func scaleRoot(t *testing.T) string {
	root, table := t.TempDir(), []byte("a,b,y\n")
	for i := range 20_000 {
		table = fmt.Appendf(table, "%d,%d,%d.5\n", i%101, i%89, i%997)
	}
	hubtest.Write(t, root, "numbers.csv", string(table))
	hubtest.Write(t, root, "texts.csv", hubtest.Texts(4000))
	noError(t, os.CopyFS(filepath.Join(root, "bert"), os.DirFS(hubtest.Folder(t, "bert"))))
	return root
}

func resolveScaled(t *testing.T, root string, spec *job.Spec) *prepare.Job {
	t.Helper()
	j, err := prepare.Resolve(t.Context(), spec, root)
	if err != nil {
		t.Fatal(err)
	}
	return j
}

// slowestOfEight returns the factor by which the cost model lengthens a step that only computes, because one machine is late.
func slowestOfEight() float64 {
	step := cost.Job{Lanes: 8, Forward: 1e15}.Step(make([]cost.Worker, 8), cost.Link{BitsPerSecond: 10e9})
	return step.Seconds() / step.Compute
}

func TestPlansKeepEnoughSteps(t *testing.T) {
	t.Parallel()
	root, texts := textRoot(t), sizedJobs()["texts"]
	const table = "data: {train: numbers.csv, target: y}\n"
	for _, c := range []struct {
		text, set string
		most      int // the largest factor of the batch
	}{
		{texts, "epochs=2", 1},
		{texts, "epochs=10", 4},
		{texts, "epochs=2 model.mode=lora", 2},
		{texts, "epochs=10 model.mode=frozen", 1},
		{nextCharacter, "epochs=10 optimizer=muon", 2},
		{table, "epochs=30", 1},
		{table, "epochs=150 global_batch=128", 4},
	} {
		j := resolved(t, root, c.text, strings.Fields(c.set)...)
		p := resolve.NewPlanner(fitted(j), job.Scale{Adjust: job.AdjustableSettings()})
		for growth, want := range map[int]bool{c.most: true, 2 * c.most: false} {
			if _, ok := p.Variant(8, growth); ok != want {
				t.Errorf("%s%s: %d times the batch is allowed: %t", c.text, c.set, growth, ok)
			}
		}
	}
}

func TestScaleNoteWritesOutManyEpochs(t *testing.T) {
	note := resolveScaled(t, scaleRoot(t), decode(t, tunedLayers, eight, adjustAll)).ScaleNote()
	if !regexp.MustCompile(`\(\d{4} epochs\)`).MatchString(note) {
		t.Error(note)
	}
}

func TestScalePlansEveryKindOfJob(t *testing.T) {
	root := tuningRoot(t)
	for kind, text := range tier.SampleKeys(t, tier.CI, 3, map[string]string{
		"own layers": ownLayers + "epochs: 2000\n",
		"mixed":      ownLayers + "epochs: 2000\nprecision: mixed\n",
		"auto":       "data: {train: numbers.csv, target: y}\nepochs: 2000\n",
		"pretrained": sizedJobs()["texts"] + "epochs: 2000\n",
	}) {
		const cluster = "scale={machines: 8, cores: 1, network: 10Gbit, latency: 0s}"
		j := resolveScaled(t, root, decode(t, text, cluster, "scale.adjust=[epochs]", "workers.max=64"))
		s := j.Spec
		if s.Scale.Planned != 8 || s.Lanes%8 != 0 || s.Workers.Max != s.Lanes || s.Has("scale.adjust") || speedup(t, j)*slowestOfEight() < 3 {
			t.Errorf("%s: expected 8 machines that are at least 3 times as fast if none is late, got %.2f:\n%s", kind, speedup(t, j), s.Canonical())
		}
		if plan := j.Cost().Plan; plan.Machines != 8 || plan.BitsPerSecond != 10e9 || !strings.Contains(strings.Join(j.Notes(), "\n"), "scale: on 8 machines") {
			t.Errorf("%s: plan %+v, notes %q", kind, plan, j.Notes())
		}
		stored, err := job.Decode("stored.yaml", s.Canonical(), nil)
		if err != nil {
			t.Fatal(err)
		}
		if again := resolveScaled(t, root, stored).Spec.Canonical(); !bytes.Equal(again, s.Canonical()) {
			t.Errorf("%s: the resolved job changes when it is resolved again:\n%s\n%s", kind, s.Canonical(), again)
		}
	}
}

func TestScaleKeepsWhatTheJobNames(t *testing.T) {
	tier.From(t, tier.CI)
	root := scaleRoot(t)
	fields := map[string]string{"global_batch": "global_batch", "lanes": "lanes", "lr": "optimizer", "warmup": "schedule", "epochs": "epochs"}
	given := decode(t, tunedLayers)
	free := resolveScaled(t, root, decode(t, tunedLayers, eight, adjustAll)).Spec
	for name, field := range fields {
		others := strings.Replace(strings.Replace(adjustAll, name+", ", "", 1), ", "+name, "", 1)
		got, want := resolveScaled(t, root, decode(t, tunedLayers, eight, others)).Spec.Value(field), fmt.Sprint(given.Value(field))
		if fmt.Sprint(got) != want || fmt.Sprint(free.Value(field)) == want {
			t.Errorf("%s is %v, and %v if it may be adjusted; the job names %s", field, got, free.Value(field), want)
		}
	}
	slow := []string{eight, adjustAll, "scale.network=100Mbit"}
	if s := resolveScaled(t, root, decode(t, tunedLayers, slow...)).Spec; s.Net.GradientBits != 8 {
		t.Errorf("no gradients of 8 bits on a slow link:\n%s", s.Canonical())
	}
	for _, set := range []string{"gradients=int32", "arithmetic=fast"} {
		if s := resolveScaled(t, root, decode(t, tunedLayers, append(slow, set)...)).Spec; s.Net.GradientBits != 0 {
			t.Errorf("quantized gradients despite %s:\n%s", set, s.Canonical())
		}
	}
	if j := resolveScaled(t, root, decode(t, tunedLayers, eight, adjustAll, "model[1].batch_norm.over=batch", "scale.latency=0s")); !strings.HasPrefix(j.Plan.WholeBatch(), "batch_norm") || j.Spec.GlobalBatch < 8*resolve.NormRecords {
		t.Errorf("batch_norm is no longer over the batch, or that keeps the batch small:\n%s", j.Spec.Canonical())
	}
}

func TestScaleSaysWhyItPlansForFewer(t *testing.T) {
	root := scaleRoot(t)
	for want, set := range map[string][]string{
		"only if at least 4000 steps": {eight, adjustAll, "epochs=2"},
		"that the job sets":           {eight, "scale.network=1Mbit", "scale.latency=1s"},
		"with `--set 'scale.adjust=[global_batch, lanes, lr, warmup, epochs, optimizer]'`, 8 machines": {eight},
	} {
		j := resolveScaled(t, root, decode(t, tunedLayers, set...))
		if notes := strings.Join(j.Notes(), "\n"); j.Spec.Scale.Planned >= 8 || !strings.Contains(notes, want) {
			t.Errorf("%v: %d machines, and no %q in:\n%s", set, j.Spec.Scale.Planned, want, notes)
		}
	}
}

// What counts in epochs or steps keeps its fraction of the training.
func TestScaleStretchesTheSchedule(t *testing.T) {
	tier.From(t, tier.CI)
	root := scaleRoot(t)
	plan := func(set ...string) (s *job.Spec, steps, epochs float64) {
		j := resolveScaled(t, root, decode(t, tunedLayers, append([]string{eight, "epochs=200"}, set...)...))
		n, _ := j.Length()
		return j.Spec, float64(n), float64(n) / float64(j.StepsPerEpoch())
	}
	near := func(name string, got, want float64) {
		if math.Abs(got/want-1) > 0.03 {
			t.Errorf("%s is %g, want %g", name, got, want)
		}
	}
	_, old, _ := plan("scale.machines=1")
	s, steps, epochs := plan(adjustAll, "schedule={step: {every: 50}}", "optimizer={sgd: {lr: 0.01, ema: 0.9999}}")
	if epochs < 220 || steps > old/2 {
		t.Fatalf("the plan has %g epochs, and %g of %g steps", epochs, steps, old)
	}
	near("the number of drops", epochs/resolve.Number("schedule", s.Net.Schedule, "every"), 4)
	near("the first step's part of the average", math.Pow(resolve.Number("optimizer", s.Net.Optimizer, "ema"), steps), math.Pow(0.9999, old))
	s, _, epochs = plan(adjustAll, "schedule={exponential: 0.995}")
	near("the last factor", math.Pow(resolve.Number("schedule", s.Net.Schedule, "gamma"), epochs), math.Pow(0.995, 200))
	if _, steps, _ = plan("scale.adjust=[global_batch, lanes, lr, epochs]", "schedule.cosine.warmup=3000"); steps < 5*3000 {
		t.Errorf("%g steps for a named warm-up of 3000", steps)
	}
}

// The last batch of an epoch may be nearly empty.
func TestScaleCountsTheScheduleInEpochs(t *testing.T) {
	j := resolveScaled(t, scaleRoot(t), decode(t, tunedLayers, "data.train={path: numbers.csv, take: 4100}", "epochs=4000", "schedule={step: {every: 1000}}"))
	planned, ok := resolve.NewPlanner(fitted(j), job.Scale{Adjust: job.AdjustableSettings()}).Variant(8, 8)
	if !ok {
		t.Fatal("no variant")
	}
	steps, _ := planned.Length()
	if drops := float64(steps) / float64(planned.StepsPerEpoch()) / resolve.Number("schedule", planned.Spec.Net.Schedule, "every"); math.Abs(drops-4) > 0.01 {
		t.Errorf("the rate drops %g times, want 4", drops)
	}
}

func TestScaleNoteNamesAllChanges(t *testing.T) {
	j := resolveScaled(t, scaleRoot(t), decode(t, tunedLayers, eight, adjustAll, "epochs=200", "optimizer={adamw: {beta2: 0.9, ema: 0.999}}"))
	if note := j.ScaleNote(); !regexp.MustCompile(`, beta1 0.8, ema 0.993\d+, schedule\.cosine\.hold 0.6`).MatchString(note) {
		t.Error(note)
	}
}

func TestScaleKeepsEnoughRecordsForBatchNorm(t *testing.T) {
	j := resolveScaled(t, scaleRoot(t), decode(t, tunedLayers, "model[1].batch_norm.over=lane"))
	p := resolve.NewPlanner(fitted(j), job.Scale{Adjust: []string{"lanes"}})
	for lanes, want := range map[int]bool{4: true, 8: false} {
		if _, ok := p.Variant(lanes, 1); ok != want {
			t.Errorf("a batch of 128 in %d lanes is allowed: %t", lanes, ok)
		}
	}
}

func TestScaleWarnsOfWorkersMax(t *testing.T) {
	j := resolveScaled(t, scaleRoot(t), decode(t, tunedLayers, eight, adjustAll, "workers.max=2"))
	if notes := strings.Join(j.Notes(), "\n"); j.Spec.Scale.Planned != 8 || !strings.Contains(notes, "is 2, but the plan is for 8 machines") {
		t.Errorf("%d machines:\n%s", j.Spec.Scale.Planned, notes)
	}
}

// Lower betas and a held rate save epochs, unless the job rules them out or holds its rate already.
func TestScaleTunesAdamForLargeBatches(t *testing.T) {
	tier.From(t, tier.CI)
	root := scaleRoot(t)
	plan := func(set ...string) (tuning [3]float64, epochs float64) {
		j := resolveScaled(t, root, decode(t, tunedLayers, append([]string{"resolved=true", "epochs=2000", "optimizer={adamw: {lr: 0.001}}"}, set...)...))
		p := resolve.NewPlanner(fitted(j), job.Scale{Adjust: job.AdjustableSettings()})
		planned, ok := p.Variant(8, 8)
		if !ok {
			t.Fatalf("%v: no variant", set)
		}
		net := planned.Spec.Net
		steps, _ := planned.Length()
		return [3]float64{resolve.Number("optimizer", net.Optimizer, "beta1"), resolve.Number("optimizer", net.Optimizer, "beta2"), resolve.Number("schedule", net.Schedule, "hold")},
			float64(steps) / float64(planned.StepsPerEpoch())
	}
	tuning, fewest := plan()
	if tuning != [3]float64{0.8, 0.95, 0.6} {
		t.Errorf("betas and hold are %v", tuning)
	}
	for set, want := range map[string]struct {
		tuning [3]float64
		longer bool
	}{
		"optimizer.adamw.beta2=0.9":   {[3]float64{0.8, 0.9, 0.6}, false},
		"schedule.cosine.hold=0.7":    {[3]float64{0.8, 0.95, 0.7}, true},
		"optimizer.adamw.beta2=0.999": {[3]float64{0.9, 0.999, 0}, true},
		"schedule.cosine.hold=0":      {[3]float64{0.9, 0.999, 0}, true},
	} {
		if tuning, epochs := plan(set); tuning != want.tuning || (epochs > fewest) != want.longer {
			t.Errorf("%s: betas and hold are %v, for %g instead of %g epochs", set, tuning, epochs, fewest)
		}
	}
}

func TestScaleKeepsTheRecipeOfAScript(t *testing.T) {
	j := resolveScaled(t, scaleRoot(t), decode(t, tunedLayers, "optimizer={adadelta: 1}", "schedule={table: {factors: [0.1, 1, 0]}}", "draws=2", "drop_last=true"))
	p := resolve.NewPlanner(fitted(j), job.Scale{Adjust: job.AdjustableSettings()})
	planned, ok := p.Variant(8, 8)
	if !ok {
		t.Fatal("no variant")
	}
	if net := planned.Spec.Net; resolve.LearningRate(net.Optimizer) != 1 || net.Schedule.Fields["warmup"] != nil || p.StepsPerEpoch(1024) != planned.StepsPerEpoch() {
		t.Errorf("%d steps per epoch, planned as %d:\n%s", planned.StepsPerEpoch(), p.StepsPerEpoch(1024), planned.Spec.Canonical())
	}
}

func TestAnotherMachineDoesNotWorsenAPlan(t *testing.T) {
	root := scaleRoot(t)
	plan := func(machines int) *prepare.Job {
		return resolved(t, root, tunedLayers, "lanes=8", "global_batch=1024", "early_stop={patience: 2}", "data.validation={fraction: 0.1}",
			fmt.Sprintf("scale={machines: %d, cores: 1, network: 100Gbit}", machines))
	}

	four, seven := plan(4), plan(7)
	if speedup(t, seven) < speedup(t, four) || !strings.Contains(seven.ScaleNote(), "if neither stops early") {
		t.Errorf("%s\n%s", four.ScaleNote(), seven.ScaleNote())
	}
}
