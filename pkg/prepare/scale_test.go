package prepare

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

const (
	ownLayers = "data: {format: csv, train: numbers.csv, target: y}\nmodel: [{dense: 256}, batch_norm, relu, {dense: 256}, relu, {dense: 1}]\nloss: mse\n"
	// tunedLayers names all settings, and is long enough for many machines.
	tunedLayers = ownLayers + "global_batch: 128\nlanes: 2\nepochs: 2000\noptimizer: {sgd: 0.01}\nschedule: {cosine: {warmup: 100}}\n"
	eight       = "scale={machines: 8, cores: 1}"
	adjustAll   = "scale.adjust=[global_batch, lanes, lr, warmup, epochs]"
)

func scaleRoot(t *testing.T) string {
	root, table := sizedRoot(t), []byte("a,b,y\n")
	for i := range 20_000 {
		table = fmt.Appendf(table, "%d,%d,%d.5\n", i%101, i%89, i%997)
	}
	hubtest.Write(t, root, "numbers.csv", string(table))
	hubtest.Write(t, root, "texts.csv", hubtest.Texts(4000))
	return root
}

func decodeScaled(t *testing.T, text string, set ...string) *job.Spec {
	t.Helper()
	spec, err := job.Decode("job.yaml", []byte("name: scaled\n"+text), set)
	if err != nil {
		t.Fatal(err)
	}
	return spec
}

func resolveScaled(t *testing.T, root string, spec *job.Spec) *Job {
	t.Helper()
	j, err := Resolve(t.Context(), spec, root)
	if err != nil {
		t.Fatal(err)
	}
	return j
}

func TestScalePlansEveryKindOfJob(t *testing.T) {
	root := scaleRoot(t)
	for kind, text := range map[string]string{
		"own layers": ownLayers + "epochs: 2000\n",
		"mixed":      ownLayers + "epochs: 2000\nprecision: mixed\n",
		"auto":       "data: {train: numbers.csv, target: y}\nepochs: 2000\n",
		"pretrained": sizedJobs()["texts"] + "epochs: 2000\n",
	} {
		const cluster = "scale={machines: 8, cores: 1, network: 10Gbit, latency: 0s}"
		j := resolveScaled(t, root, decodeScaled(t, text, cluster, "scale.adjust=[epochs]", "workers.max=64"))
		s := j.Spec
		if s.Scale.Planned != 8 || s.Lanes%8 != 0 || s.Workers.Max != s.Lanes || s.Has("scale.adjust") || j.choice.speedup < 3 {
			t.Errorf("%s: expected 8 machines that are at least 3 times as fast, got %.1f:\n%s", kind, j.choice.speedup, s.Canonical())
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
	root := scaleRoot(t)
	fields := map[string]string{"global_batch": "global_batch", "lanes": "lanes", "lr": "optimizer", "warmup": "schedule", "epochs": "epochs"}
	given := decodeScaled(t, tunedLayers)
	free := resolveScaled(t, root, decodeScaled(t, tunedLayers, eight, adjustAll)).Spec
	for name, field := range fields {
		others := strings.Replace(strings.Replace(adjustAll, name+", ", "", 1), ", "+name, "", 1)
		got, want := resolveScaled(t, root, decodeScaled(t, tunedLayers, eight, others)).Spec.Value(field), fmt.Sprint(given.Value(field))
		if fmt.Sprint(got) != want || fmt.Sprint(free.Value(field)) == want {
			t.Errorf("%s is %v, and %v if it may be adjusted; the job names %s", field, got, free.Value(field), want)
		}
	}
	slow := []string{eight, adjustAll, "scale.network=100Mbit"}
	if s := resolveScaled(t, root, decodeScaled(t, tunedLayers, slow...)).Spec; s.Net.GradientBits == 0 {
		t.Errorf("no quantized gradients on a slow link:\n%s", s.Canonical())
	}
	for _, set := range []string{"gradients=int32", "arithmetic=fast"} {
		if s := resolveScaled(t, root, decodeScaled(t, tunedLayers, append(slow, set)...)).Spec; s.Net.GradientBits != 0 {
			t.Errorf("quantized gradients despite %s:\n%s", set, s.Canonical())
		}
	}
	if j := resolveScaled(t, root, decodeScaled(t, tunedLayers, eight, adjustAll, "model[1].batch_norm.over=batch")); !j.normalizesBatch() {
		t.Errorf("batch_norm is no longer over the batch:\n%s", j.Spec.Canonical())
	}
}

func TestScaleSaysWhyItPlansForFewer(t *testing.T) {
	root := scaleRoot(t)
	for want, set := range map[string][]string{
		"the data are too few": {eight, adjustAll, "data.train={path: numbers.csv, take: 300}", "epochs=2"},
		"with adjust: [global_batch, lanes, lr, warmup, epochs] in scale, 8 machines": {eight},
	} {
		j := resolveScaled(t, root, decodeScaled(t, tunedLayers, set...))
		if notes := strings.Join(j.Notes(), "\n"); j.Spec.Scale.Planned >= 8 || !strings.Contains(notes, want) {
			t.Errorf("%v: %d machines, and no %q in:\n%s", set, j.Spec.Scale.Planned, want, notes)
		}
	}
}

func TestSuggestScale(t *testing.T) {
	root, cluster := scaleRoot(t), &job.Scale{Machines: 8, Cores: 1, BitsPerSecond: 1e9}
	suggest := func(cluster *job.Scale, set ...string) string {
		spec := decodeScaled(t, tunedLayers, set...)
		return strings.Join(resolveScaled(t, root, spec).SuggestScale(spec, cluster), "")
	}
	value := regexp.MustCompile(`--set '(.*)'`).FindStringSubmatch(suggest(cluster))
	if value == nil {
		t.Fatalf("no value in %q", suggest(cluster))
	}
	if j := resolveScaled(t, root, decodeScaled(t, tunedLayers, value[1])); j.Spec.Scale.Planned != 8 || j.choice.speedup < muchSooner {
		t.Errorf("%s gives: %s", value[1], j.ScaleNote())
	}
	if got := suggest(nil) + suggest(cluster, "epochs=2") + suggest(cluster, eight); got != "" {
		t.Errorf("for one machine, a short job or one with scale: %s", got)
	}
}
