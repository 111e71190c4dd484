package resolve_test

import (
	"bytes"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/perf/survey"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/randommodel"
)

func TestExpandMachines(t *testing.T) {
	c := survey.Cluster{Memory: make([]int64, 12), Cores: 4, BitsPerSecond: 100e6, Latency: 25 * time.Millisecond}
	for set, want := range map[string]string{
		"seed=1":        "scale={machines: 12, network: 100Mbit, cores: 4, latency: 25ms}",
		"workers.max=2": "scale={machines: 2, network: 100Mbit, cores: 4, latency: 25ms}",
		"scale={machines: all, cores: 7, network: 3Gbit, latency: 0.5ms, adjust: [lr], planned: 2}": "scale={machines: 12, network: 3Gbit, cores: 7, latency: 500us, adjust: [lr]}",
	} {
		spec := decode(t, tunedLayers, "scale.machines=all", set)
		got, note := resolve.ExpandMachines(spec, c)
		if got != want || !strings.Contains(note, want) || !strings.Contains(note, "(assumed)") {
			t.Errorf("%s: got %s: %s", set, got, note)
		}
		if expanded := decode(t, tunedLayers, "scale.machines=all", set, got); expanded.AllMachines() || !expanded.NeedsPlan() {
			t.Errorf("%s: got %+v", set, expanded.Scale)
		}
		if _, err := prepare.Resolve(t.Context(), spec, t.TempDir()); err == nil || !strings.Contains(err.Error(), "on a running cluster") {
			t.Errorf("%s without a cluster: %v", set, err)
		}
	}
}

func TestClusterNotes(t *testing.T) {
	root := scaleRoot(t)
	for _, c := range []struct {
		set       string
		source    survey.Source
		memory    int64
		want, not string
	}{
		{"seed=1", survey.Probed, 0, "; with `--set scale.machines=all`", "scale has"},
		{"epochs=1", survey.Probed, 0, "the job would use", "--set"},
		{eight, survey.Probed, 8e9, "; without scale, ", "scale has"},
		{eight, survey.Probed, 1e3, "but only 0 of 8 workers have", "scale has"},
		{"scale={machines: 4, network: 10Gbit}", survey.Probed, 8e9, "scale has {machines: 4, cores: 16, network: 10Gbit}", "warning"},
		{"scale={machines: 8, network: 10Gbit}", survey.OneMachine, 0, "scale has {cores: 16}, but the job may use 8 workers with 1 core", "estimated"},
	} {
		spec := decode(t, tunedLayers, c.set)
		workers := &survey.Cluster{Memory: slices.Repeat([]int64{c.memory}, 8), Cores: 1, BitsPerSecond: 1e9, Source: c.source}
		notes := strings.Join(resolve.ClusterNotes(resolveScaled(t, root, spec), spec, workers), "\n")
		if !strings.Contains(notes, c.want) || strings.Contains(notes, c.not) {
			t.Errorf("%+v: got %s", c, notes)
		}
	}
}

func TestClusterNotesRecommendLoRAOnlyForLanguageModels(t *testing.T) {
	root := scaleRoot(t)
	hubtest.Write(t, root, "texts.csv", strings.ReplaceAll(hubtest.Texts(4000), " ", strings.Repeat(" the ", 20)))
	hubtest.Write(t, root, "text.txt", randommodel.Text(64*256))
	noError(t, randommodel.Llama{Vocabulary: 512, Width: 64, Inner: 128, Layers: 2, Heads: 4, KVHeads: 4, Tied: true}.Write(filepath.Join(root, "llama")))

	const language = "data: {format: language, train: text.txt, length: 64}\nmodel: llama\n"
	workers := &survey.Cluster{Memory: make([]int64, 8), Cores: 1, BitsPerSecond: 1e6}
	for _, c := range []struct {
		text, mode string
		want       bool
	}{{language, "full", true}, {language, "lora", false}, {sizedJobs()["texts"], "full", false}} {
		// A tiny model needs a tiny rank for its adapters to be smaller than itself.
		spec := decode(t, c.text+"epochs: 2000\n", "model.mode="+c.mode, "model.rank=1", "workers.min=4", eight)
		notes := strings.Join(resolve.ClusterNotes(resolveScaled(t, root, spec), spec, workers), "\n")
		if strings.Contains(notes, "model.mode=lora") != c.want {
			t.Errorf("%smode %s: %s", c.text, c.mode, notes)
		}
	}
}

func TestClusterNotesRecommendAPlanOnce(t *testing.T) {
	spec := decode(t, tunedLayers)
	workers := &survey.Cluster{Memory: make([]int64, 100), Cores: 1, BitsPerSecond: 10e9, Latency: time.Millisecond, Source: survey.Probed}
	notes := resolve.ClusterNotes(resolveScaled(t, scaleRoot(t), spec), spec, workers)
	if len(notes) != 1 || !strings.Contains(notes[0], "a latency of 1ms") || !strings.Contains(notes[0], "times sooner, but that changes the result") {
		t.Errorf("got %q", notes)
	}
}

func TestClusterNotesRecommendNoPlanThatGainsNothing(t *testing.T) {
	spec := decode(t, tunedLayers, "epochs=20000")
	workers := &survey.Cluster{Memory: make([]int64, 2), Cores: 1, BitsPerSecond: 1e3, Source: survey.Probed}
	notes := resolve.ClusterNotes(resolveScaled(t, scaleRoot(t), spec), spec, workers)
	if len(notes) != 1 || !strings.HasSuffix(notes[0], "a plan would save little time") {
		t.Errorf("got %q", notes)
	}
}

// serverAndDesktops has a worker with four times the speed of the others.
func serverAndDesktops() survey.Cluster {
	return survey.Cluster{Memory: make([]int64, 4), Cores: 1, Speeds: []float64{44e9, 11.5e9, 11e9, 10.5e9}, BitsPerSecond: 10e9, Source: survey.Probed}
}

func TestExpandMachinesNamesUnevenSpeeds(t *testing.T) {
	c := serverAndDesktops()
	for set, want := range map[string]string{
		"seed=1":                "{machines: 4, network: 10Gbit, cores: 1, speeds: [0.5, 0.11]}",
		"workers.max=1":         "{machines: 1, network: 10Gbit, cores: 1}",
		"scale.speeds=[3, 2,1]": "{machines: 4, network: 10Gbit, cores: 1, speeds: [3, 2, 1]}",
	} {
		if got, _ := resolve.ExpandMachines(decode(t, tunedLayers, "scale.machines=all", set), c); got != "scale="+want {
			t.Errorf("%s: got %s", set, got)
		}
	}

	c.Speeds = []float64{44e9, 40e9, 35e9, 30e9}
	if got, _ := resolve.ExpandMachines(decode(t, tunedLayers, "scale.machines=all"), c); strings.Contains(got, "speeds") {
		t.Errorf("about equal workers: %s", got)
	}
}

func TestPlanForUnevenMachines(t *testing.T) {
	root, c := scaleRoot(t), serverAndDesktops()
	var workers []cost.Worker
	for _, speed := range c.Speeds {
		workers = append(workers, cost.Worker{Speed: speed})
	}
	plan := func(speeds string) *prepare.Job {
		const adjust = "adjust: [global_batch, lanes, lr, warmup, epochs]"
		return resolveScaled(t, root, decode(t, tunedLayers, "scale={machines: 4, network: 10Gbit, cores: 1, "+adjust+", speeds: "+speeds+"}"))
	}

	link := cost.Link{BitsPerSecond: 10e9}
	none, planned := resolveScaled(t, root, decode(t, tunedLayers)), plan("[0.5, 0.11]")
	alone, without, with := none.Cost().Seconds(workers[:1], link), none.Cost().Seconds(workers, link), planned.Cost().Seconds(workers, link)
	if with > without || planned.Spec.Scale.Planned != 4 || planned.Spec.Has("scale.speeds") {
		t.Errorf("%.1f s with the plan, %.1f s without:\n%s", with, without, planned.Spec.Canonical())
	}

	var promised float64
	_, estimate, _ := strings.Cut(strings.Join(planned.Notes(), "\n"), "an estimated ")
	if _, err := fmt.Sscanf(estimate, "%f times as fast as the one-machine job on the fastest", &promised); err != nil || math.Abs(promised*with/alone-1) > 0.25 {
		t.Errorf("%.2f times as fast, but the notes say %q", alone/with, planned.Notes())
	}

	if a, b := plan("[0.11, 0.5, 0.11]").Spec.Canonical(), planned.Spec.Canonical(); !bytes.Equal(a, b) {
		t.Errorf("the order of the speeds changes the job:\n%s\n%s", a, b)
	}
	if s := plan("[0.3, 0.1]").Spec; s.Lanes%6 != 0 {
		t.Errorf("machines with speeds of 3, 1, 1 and 1 get %d lanes", s.Lanes)
	}
	if s := plan("[1, 1, 1, 0.005]").Spec.Scale; s.Planned != 3 {
		t.Errorf("with one useless machine, the plan is for %d", s.Planned)
	}
}

func TestClusterNotesCountOnMeasuredSpeeds(t *testing.T) {
	spec, c := decode(t, tunedLayers, "scale={machines: 4, network: 10Gbit, cores: 1, adjust: [global_batch, lanes, lr, epochs]}"), serverAndDesktops()
	j := resolveScaled(t, scaleRoot(t), spec)
	uneven := resolve.ClusterNotes(j, spec, &c)
	c.Speeds = slices.Repeat(c.Speeds[:1], 4)
	even := resolve.ClusterNotes(j, spec, &c)

	times := func(note string) string { return note[strings.Index(note, "for an estimated"):] }
	if len(uneven) != 2 || !strings.Contains(uneven[0], "scale has {speeds: 1}") || len(even) != 1 || times(even[0]) == times(uneven[1]) {
		t.Errorf("uneven: %q\neven: %q", uneven, even)
	}
}

func TestExpandMachinesLeavesOutASlowOne(t *testing.T) {
	c := survey.Cluster{Memory: make([]int64, 4), Cores: 4, BitsPerSecond: 1e9, Slow: []survey.SlowWorker{{ID: "w3", Speed: 0.2}}}
	for set, want := range map[string]string{"seed=1": "machines: 3", "workers.min=4": "machines: 4"} {
		got, note := resolve.ExpandMachines(decode(t, tunedLayers, "scale.machines=all", "lanes=4", set), c)
		if !strings.Contains(got, want) || !strings.Contains(note, "w3 (20%)") {
			t.Errorf("%s: got %s: %s", set, got, note)
		}
	}
}
