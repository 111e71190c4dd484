package resolve_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

const (
	nextCharacter = "data: {format: text, train: input.txt, length: 32}\nloss: cross_entropy\nglobal_batch: 32\nlanes: 1\nepochs: 40\n" +
		"model: [{embedding: 64}, {dense: 256}, relu, {dense: 64}, dense]\n"
	tunedAdamW  = "optimizer={adamw: {lr: 0.002, weight_decay: 0.2, clip_norm: 1}}"
	adjustMuon  = "scale.adjust=[global_batch, lanes, lr, warmup, epochs, optimizer]"
	oneMachine  = "scale={machines: 1, cores: 1}"
	distantSite = "scale={machines: 8, cores: 1, network: 100Mbit, latency: 2ms}"
)

func textRoot(t *testing.T) string {
	root := scaleRoot(t)
	hubtest.Write(t, root, "input.txt", strings.Repeat("the quick brown fox jumps over the lazy dog\n", 2400))
	return root
}

func TestScaleChoosesMuonOnlyWhereAllowed(t *testing.T) {
	tier.From(t, tier.CI)
	root := textRoot(t)
	for _, c := range []struct {
		want, text string
		set        []string
	}{
		{"muon", nextCharacter, []string{oneMachine, adjustAll}},
		{"muon", nextCharacter, []string{oneMachine, adjustMuon, tunedAdamW}},
		{"muon", nextCharacter, []string{oneMachine, adjustMuon, "optimizer=sgd", "schedule=one_cycle"}},
		{"adamw", nextCharacter, []string{oneMachine, adjustAll, tunedAdamW}},
		{"adamw", nextCharacter, []string{oneMachine, "scale.adjust=[epochs, optimizer]", tunedAdamW}},
		{"adamw", nextCharacter, []string{oneMachine}}, // with the named epochs it is not sooner
		{"adamw", nextCharacter, []string{oneMachine, adjustMuon, "schedule=constant"}},
		{"adamw", nextCharacter, []string{oneMachine, adjustMuon, "model=[{embedding: 64}, dense]"}},
		{"lion", nextCharacter, []string{oneMachine, adjustMuon, "optimizer=lion"}},
		{"sgd", tunedLayers, []string{oneMachine, adjustMuon}},
	} {
		if s := resolveScaled(t, root, decode(t, c.text, c.set...)).Spec; s.Net.Optimizer.Kind != c.want {
			t.Errorf("%v: expected %s:\n%s", c.set, c.want, s.Canonical())
		}
	}
}

func TestScaleKeepsMuonFromFineTuning(t *testing.T) {
	j := resolveScaled(t, textRoot(t), decode(t, nextCharacter, tunedAdamW))
	p := resolve.NewPlanner(fitted(j), job.Scale{Adjust: job.AdjustableSettings()})
	_, fromScratch := p.WithMuon()
	j.Spec.Start.Weights = "old.safetensors"
	if _, continued := p.WithMuon(); !fromScratch || continued {
		t.Errorf("Muon from scratch: %t; from start.weights: %t", fromScratch, continued)
	}
}

func TestScaleCarriesSettingsOverToMuon(t *testing.T) {
	j := resolveScaled(t, textRoot(t), decode(t, nextCharacter, oneMachine, "scale.adjust=[lr, warmup, epochs, optimizer]", tunedAdamW, "optimizer.adamw.ema=0.999", "schedule={cosine: {warmup: 200, end: 0.1}}"))
	net := j.Spec.Net
	got := [...]float64{resolve.LearningRate(net.Optimizer), resolve.Number("optimizer", net.Optimizer, "weight_decay"), resolve.Number("optimizer", net.Optimizer, "clip_norm"),
		resolve.Number("optimizer", net.Optimizer, "ema"), resolve.Number("schedule", net.Schedule, "warmup"), resolve.Number("schedule", net.Schedule, "end"), float64(j.Spec.Epochs)}
	if want := [...]float64{0.008, 0.2, 1, resolve.RoundedPower(0.999, 1/0.6), 120, 0.1, 24}; got != want {
		t.Errorf("lr, weight_decay, clip_norm, ema, warmup, end and epochs are %v, want %v", got, want)
	}
	if note := j.ScaleNote(); !strings.Contains(note, "on 1 machine ") || !strings.Contains(note, "optimizer muon") {
		t.Error(note)
	}
}

func TestScaleNamesTheGainOfMuonApart(t *testing.T) {
	root := textRoot(t)
	for scale, want := range map[string]bool{oneMachine: false, "scale={machines: 4, cores: 1, network: 10Gbit}": true} {
		note := resolveScaled(t, root, decode(t, nextCharacter, scale, adjustMuon, tunedAdamW)).ScaleNote()
		if !strings.Contains(note, "optimizer muon") || strings.Contains(note, "by Muon alone") != want {
			t.Error(note)
		}
	}
}

func TestScaleAddsLocalStepsOnlyToMuon(t *testing.T) {
	tier.From(t, tier.CI)
	root := textRoot(t)
	j := resolveScaled(t, root, decode(t, nextCharacter, distantSite, adjustMuon, tunedAdamW))
	steps, _ := j.Length()
	if s := j.Spec; j.Plan.LocalSteps() != resolve.LocalSteps || steps < resolve.MinRounds*resolve.LocalSteps || s.Net.GradientBits != 4 || s.Lanes != s.Scale.Planned ||
		resolve.LearningRate(s.Net.Optimizer) != 0.008 || !strings.Contains(j.ScaleNote(), "local_steps 16") {
		t.Errorf("%s\n%s", j.ScaleNote(), s.Canonical())
	}
	stored, err := job.Decode("stored.yaml", j.Spec.Canonical(), nil)
	if err != nil {
		t.Fatal(err)
	}
	if again := resolveScaled(t, root, stored).Spec.Canonical(); !bytes.Equal(again, j.Spec.Canonical()) {
		t.Errorf("the resolved job changes when it is resolved again:\n%s\n%s", j.Spec.Canonical(), again)
	}
	for _, set := range [][]string{{adjustAll}, {adjustMuon, "gradients=int8"}, {adjustMuon, "epochs=2"}} {
		if j := resolveScaled(t, root, decode(t, nextCharacter, append([]string{distantSite, tunedAdamW}, set...)...)); j.Plan.LocalSteps() > 0 {
			t.Errorf("%v: local steps in\n%s", set, j.Spec.Canonical())
		}
	}
}

func TestMuonWithoutARateGetsTheSettingsOfPlans(t *testing.T) {
	root := textRoot(t)
	for set, want := range map[string][4]float64{
		"seed=1":                       {0.02, 0.8, 0.95, 0.6},
		"epochs=400":                   {0.02, 0.9, 0.95, 0.6},
		"optimizer.muon.beta2=0.99":    {0.02, 0.8, 0.99, 0.6},
		"schedule={cosine: {hold: 0}}": {0.02, 0.8, 0.95, 0},
		"optimizer.muon.lr=0.01":       {0.01, 0.9, 0.999, 0},
		"schedule=constant":            {0.004, 0.9, 0.999, 0},
		"model=[{embedding: 512}, {dense: 2048}, dense]": {0.01, 0.8, 0.95, 0.6},
	} {
		s := resolveScaled(t, root, decode(t, nextCharacter, "optimizer=muon", set)).Spec
		muon := s.Net.Optimizer
		hold, _ := s.Net.Schedule.Fields["hold"].(float64)
		if got := [...]float64{resolve.LearningRate(muon), resolve.Number("optimizer", muon, "momentum"), resolve.Number("optimizer", muon, "beta2"), hold}; got != want {
			t.Errorf("%s: lr, momentum, beta2 and hold are %v, want %v", set, got, want)
		}
		if again := resolveScaled(t, root, s).Spec.Canonical(); !bytes.Equal(again, s.Canonical()) {
			t.Errorf("the resolved job changes when it is resolved again:\n%s\n%s", s.Canonical(), again)
		}
	}
}

func TestDefaultImageModelTrainsAllEpochs(t *testing.T) {
	root := t.TempDir()
	writeImages(t, root)
	for set, want := range map[string]int64{"seed=0": 30, "optimizer=adamw": 10} {
		j := resolved(t, root, "data: {train: photos, validation: photos}\nepochs: 30\n", set)
		if got := j.Spec.Value("early_stop.patience"); got != want {
			t.Errorf("%s: the patience is %v, want %d", set, got, want)
		}
	}
}
