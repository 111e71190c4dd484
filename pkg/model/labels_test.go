package model

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/lockstep-ml/lockstep/internal/engine/metric"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
)

// The scores are those of scikit-learn's precision_recall_fscore_support, with sample_weight and zero_division=0.
func TestLabelReportIsThatOfScikitLearn(t *testing.T) {
	labels := []Label{{"a", 0.5}, {"b", 0.2}, {"never predicted", 0.9}, {"absent", 0.5}}
	d := &metric.Decisions{Cutoffs: metric.Cutoffs(0.5, 0.2, 0.9, 0.5), Labels: make([]metric.Counts, 4)}
	d.Apply(&metric.Batch{Cols: 4, Weight: []float32{1, 2, 1},
		Logits: []float32{1, -1, 1, -1, 1, -2, 1, -1, -1, 0, 1, -1},
		Y:      []float32{1, 1, 1, 0, 0, 1, 0, 0, 1, 1, 0, 0}}, 3)

	want := &LabelReport{
		Labels: []LabelScore{{labels[0], 1.0 / 3, 0.5, 0.4, 2}, {labels[1], 1, 0.5, 2.0 / 3, 4}, {labels[2], 0, 0, 0, 1}, {labels[3], 0, 0, 0, 0}},
		Micro:  LabelScore{Precision: 0.6, Recall: 3.0 / 7, F1: 0.5, Support: 7},
		Macro:  LabelScore{Precision: 1.0 / 3, Recall: 0.25, F1: 4.0 / 15, Support: 7},
	}
	if diff := cmp.Diff(want, newLabelReport(labels, d.Labels), cmpopts.EquateApprox(0, 1e-12)); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

var awkwardLabels = []string{"joy", "fear, mild", "x=1", "7"}

func TestOverriddenThresholdsRoundTrip(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for range 200 {
		want := slices.Repeat([]float64{random.Float64()}, len(awkwardLabels))
		items := []string{fmt.Sprint(want[0])}
		for _, i := range random.Perm(len(want))[:random.IntN(len(want))] {
			want[i] = random.Float64()
			items = append(items, fmt.Sprint(awkwardLabels[i], "=", want[i]))
		}

		got, text := make([]float64, len(want)), strings.Join(items, []string{",", ", "}[random.IntN(2)])
		if err := overrideThresholds(got, awkwardLabels, text); err != nil || !slices.Equal(got, want) {
			t.Fatalf("%s: got %v and the error %v, want %v", text, got, err, want)
		}
	}
}

func TestBadThresholdsAreRefused(t *testing.T) {
	for text, want := range map[string]string{"1.5": "expected", "NaN": "expected", "0,3": "expected", "joy": "expected", "joy=2": "expected",
		"joy=0.2,0.3": "expected", "jo=0.2": `no label "jo"`} {
		if err := overrideThresholds(make([]float64, 4), awkwardLabels, text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got the error %v, want %q", text, err, want)
		}
	}
}

func FuzzOverrideThresholds(f *testing.F) {
	f.Add("0.3,fear, mild=0.2,x=1=1")
	f.Fuzz(func(t *testing.T, text string) {
		got := make([]float64, len(awkwardLabels))
		_ = overrideThresholds(got, awkwardLabels, text) // Any error is fine.
		if slices.ContainsFunc(got, func(p float64) bool { return !(p >= 0 && p <= 1) }) {
			t.Errorf("%q gives the thresholds %v", text, got)
		}
	})
}

func TestExportedFolderKeepsItsThresholds(t *testing.T) {
	root := t.TempDir()
	m := fineTuned(t, root, "bert", "labels", "mode: lora", "")
	noError(t, m.parts.setThresholds("0.25,big=1", m.heads))
	folder := filepath.Join(root, "exported")
	noError(t, m.WriteHuggingFace(folder, HuggingFaceOptions{}))

	again, err := OpenPretrained(t.Context(), prepare.Use{Model: folder}, Options{Threads: 1})
	noError(t, err)
	defer again.Close()
	if diff := cmp.Diff([]Label{{"red", 0.25}, {"big", 1}}, again.Labels()); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
	if got := again.Outputs()[0].Labels; !slices.Equal(got, []string{"red", "big"}) {
		t.Errorf("the output has the labels %q, so a table of predictions would not apply the thresholds", got)
	}
}
