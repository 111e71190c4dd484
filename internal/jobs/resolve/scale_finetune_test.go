package resolve_test

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// slowEight is a cluster on which the tiny encoder waits for the links, as a real one does at 1 Gbit/s.
const slowEight = "scale={machines: 8, cores: 1, network: 100Mbit, latency: 0s, adjust: [global_batch, epochs]}"

// tuningRoot is scaleRoot with longer texts.
func tuningRoot(t *testing.T) string {
	root := scaleRoot(t)
	hubtest.Write(t, root, "texts.csv", strings.ReplaceAll(hubtest.Texts(4000), " ", strings.Repeat(" w9", 8)+" "))
	return root
}

// tuningJob has 1,625 steps on one machine.
func tuningJob() string { return sizedJobs()["texts"] + "global_batch: 32\nepochs: 13\n" }

func planSummary(j *prepare.Job) string {
	s := j.Spec
	steps, _ := j.Length()
	return fmt.Sprintf("%d machines, %d lanes, %d steps of %d, %s %g, int%d",
		s.Scale.Planned, s.Lanes, steps, s.GlobalBatch, s.Net.Optimizer.Kind, resolve.LearningRate(s.Net.Optimizer), s.Net.GradientBits)
}

func TestFineTuningTakesFewStepsWithMuon(t *testing.T) {
	t.Parallel()
	root := tuningRoot(t)
	j := resolved(t, root, tuningJob(), slowEight)
	if got, want := planSummary(j), "8 machines, 32 lanes, 104 steps of 512, muon 0.004, int4"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	for field, want := range map[string]float64{"adamw_lr_factor": 0.5, "momentum": 0.8, "beta1": 0.8, "beta2": 0.95, "clip_norm": 1} {
		if got := resolve.Number("optimizer", j.Spec.Net.Optimizer, field); got != want {
			t.Errorf("%s is %g, want %g", field, got, want)
		}
	}
	if again := resolved(t, root, string(j.Spec.Canonical())); digest(again.Spec) != digest(j.Spec) {
		t.Errorf("the stored job\n%s\nbecomes\n%s", j.Spec.Canonical(), again.Spec.Canonical())
	}

}

func TestPlansCapTheRateOfAClassifiersHead(t *testing.T) {
	t.Parallel()
	root := tuningRoot(t)
	// headRate returns the AdamW rate of the first parameter group, which holds the weights of the new head.
	headRate := func(sets ...string) float64 {
		net := resolved(t, root, tuningJob(), sets...).Spec.Net
		rate := resolve.LearningRate(net.Optimizer) * net.Groups[0].LRFactor
		if net.Optimizer.Kind == "muon" {
			rate *= resolve.Number("optimizer", net.Optimizer, "adamw_lr_factor")
		}
		return rate
	}

	const slowHead = `groups=[{match: "classifier.*", lr_factor: 2}]`
	for name, c := range map[string]struct{ got, want float64 }{
		"on one machine":       {headRate(), 0.005},
		"planned with Muon":    {headRate(slowEight), 0.01},
		"planned with AdamW":   {headRate(slowEight, "optimizer=adamw"), 0.01},
		"a slow head":          {headRate(slowHead), 0.001},
		"a slow head, planned": {headRate(slowHead, slowEight), 0.004},
	} {
		if math.Abs(c.got/c.want-1) > 0.05 {
			t.Errorf("%s: the head's rate is %g, want %g", name, c.got, c.want)
		}
	}
}

func TestPlansSayWhenTheirRulesAreExtrapolated(t *testing.T) {
	t.Parallel()
	root := tuningRoot(t)
	const table = "data: {format: csv, train: numbers.csv, target: y}\nloss: mse\nepochs: 400\n"
	for name, c := range map[string]struct {
		job  string
		sets []string
		want string // a part of the warning, or nothing if the rules have been tested on such a job
	}{
		"a small encoder":    {tuningJob(), nil, ""},
		"LoRA on an encoder": {tuningJob(), []string{"model.mode=lora", "epochs=400"}, "has not been tested for this kind of fine-tuning"},
		"a small network":    {table + "model: [{dense: 256}, relu, {dense: 1}]", nil, ""},
		"a large network":    {table + "model: [{dense: 2048}, relu, {dense: 2048}, relu, {dense: 1}]", []string{"scale.network=10Gbit"}, "this one has 4 million"},
	} {
		var got string
		for _, w := range resolved(t, root, c.job, append([]string{slowEight}, c.sets...)...).Warnings() {
			if strings.Contains(w.Message, "extrapolated") {
				got = w.Message
			}
		}
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: the warning is %q, want one with %q", name, got, c.want)
		}
	}
}

func TestFineTuningWithMuonLimitsTheBatch(t *testing.T) {
	t.Parallel()
	root := tuningRoot(t)
	for epochs, want := range map[int]int{12: 256, 13: 512, 500: 512} {
		j := resolved(t, root, tuningJob(), fmt.Sprint("epochs=", epochs))
		muon, ok := resolve.NewPlanner(fitted(j), job.Scale{Machines: 8, Cores: 1, BitsPerSecond: 1e6, Adjust: job.AdjustableSettings()}).WithMuon()
		if !ok || 32*muon.BestGrowth(8) != want {
			t.Errorf("%d epochs: Muon does not get a batch of %d", epochs, want)
		}
	}
}

func TestOtherFineTuningKeepsItsOptimizer(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	root := tuningRoot(t)
	const regression = "data={format: csv, train: texts.csv, target: score, columns: {text: text, score: number}}"
	for set, wantInt4 := range map[string]bool{
		regression:                 true,
		"optimizer.adamw.lr=0.001": true,
		"optimizer=adamw":          true,
		"schedule=constant":        true,
		"model.mode=lora":          false,
	} {
		j := resolved(t, root, tuningJob(), slowEight, "epochs=400", set)
		if net := j.Spec.Net; net.Optimizer.Kind != "adamw" || (net.GradientBits == 4) != wantInt4 {
			t.Errorf("%s: %s", set, planSummary(j))
		}
	}
}

func TestTrainedClassifiersGetNoMuon(t *testing.T) {
	t.Parallel()
	j := resolved(t, tuningRoot(t), tuningJob())
	for _, output := range []pretrained.Output{pretrained.Head, pretrained.Labels} {
		j.Spec.Pretrained[0].Output = output
		if _, ok := resolve.NewPlanner(fitted(j), job.Scale{Adjust: job.AdjustableSettings()}).WithMuon(); ok != (output == pretrained.Head) {
			t.Errorf("with output %s the plan may choose Muon: %t", output, ok)
		}
	}
}

func TestPretrainedImageModelsGetNoMuon(t *testing.T) {
	root := t.TempDir()
	writeImages(t, root)
	noError(t, os.CopyFS(filepath.Join(root, "resnet"), os.DirFS(hubtest.Folder(t, "resnet"))))

	j := resolved(t, root, sizedJobs()["images"], "model.mode=full", "epochs=2000")
	if _, ok := resolve.NewPlanner(fitted(j), job.Scale{Adjust: job.AdjustableSettings()}).WithMuon(); ok {
		t.Error("the plan may choose Muon")
	}
}
