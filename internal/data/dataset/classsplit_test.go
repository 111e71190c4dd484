package dataset

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// A class keeps a record for training, whatever the seed. The first splitter changes
// nothing else for that.
func TestRareClass(t *testing.T) {
	var table strings.Builder
	table.WriteString("x,kind\n")
	for i := range 40 {
		fmt.Fprintf(&table, "%d,%s\n", i, []string{"ash", "beech"}[i%2])
	}
	root := writeFiles(t, map[string][]byte{"common.csv": []byte(table.String()), "rare.csv": []byte(table.String() + "40,cedar\n")})
	repaired := 0
	for seed := range 20 {
		section := map[string]any{"format": "csv", "train": "rare.csv", "test": map[string]any{"fraction": 0.2, "seed": seed},
			"target": "kind", "columns": map[string]any{"kind": "category"}, "normalise": "none", "splitter": 1}
		spec, train, test := build(t, section, root)
		b := all(t, open(t, spec, root, train, ""))
		if i := slices.Index(b.Inputs[0].F32, 40); i < 0 || b.Targets[0].I32[i] != 2 {
			t.Fatalf("seed %d: the only cedar is not in the training set", seed)
		}
		if len(train.Borders) > 0 {
			repaired++
		}
		aside := all(t, open(t, spec, root, test, "")).Inputs[0].F32
		plain, _, other := build(t, with(section, map[string]any{"train": "common.csv"}), root)
		if diff := cmp.Diff(all(t, open(t, plain, root, other, "")).Inputs[0].F32, aside); diff != "" {
			t.Errorf("seed %d: other records are set aside than without the cedar (-without +with):\n%s", seed, diff)
		}
	}
	if repaired == 0 || repaired == 20 {
		t.Errorf("the draw was changed for %d of 20 seeds", repaired)
	}
}

// With stratify each class has the same share in the test set.
func TestStratify(t *testing.T) {
	var table strings.Builder
	table.WriteString("x,kind\n")
	for i := range 100 {
		kind := "common"
		if i%10 == 0 {
			kind = "rare"
		}
		fmt.Fprintf(&table, "%d,%s\n", i, kind)
	}
	root := writeFiles(t, map[string][]byte{"t.csv": []byte(table.String())})
	for seed := range 5 {
		spec, train, test := build(t, map[string]any{"format": "csv", "train": "t.csv", "test": map[string]any{"fraction": 0.2, "seed": seed, "stratify": true},
			"target": "kind", "columns": map[string]any{"kind": "category"}}, root)
		var rare int32
		for _, class := range all(t, open(t, spec, root, test, "")).Targets[0].I32 {
			rare += class
		}
		if train.Records != 80 || test.Records != 20 || rare != 2 {
			t.Errorf("seed %d: %d training and %d test records, %d of the rare class; want 80, 20 and 2", seed, train.Records, test.Records, rare)
		}
	}
}

// The validation set is taken from the training records that the test set leaves. It changes
// nothing of the test set, and a class keeps a record for training.
func TestValidation(t *testing.T) {
	var table strings.Builder
	table.WriteString("x,kind\n")
	for i := range 100 {
		fmt.Fprintf(&table, "%d,%s\n", i, []string{"ash", "beech"}[i%2])
	}
	root := writeFiles(t, map[string][]byte{"t.csv": []byte(table.String() + "100,cedar\n101,cedar\n"), "other.csv": []byte("x,kind\n7,ash\n8,cedar\n")})
	section := map[string]any{"format": "csv", "train": "t.csv", "target": "kind", "columns": map[string]any{"kind": "category"}, "normalise": "none"}
	for seed := range tier.Below(tier.CI, 5, 20) {
		test := map[string]any{"fraction": 0.2, "seed": seed}
		plain, _, alone := build(t, with(section, map[string]any{"test": test}), root)
		spec, err := Decode(with(section, map[string]any{"test": test, "validation": map[string]any{"fraction": 0.25, "seed": 1}}))
		if err != nil {
			t.Fatal(err)
		}
		m, err := BuildAll(t.Context(), spec, root)
		if err != nil {
			t.Fatal(err)
		}
		train, held, tested := all(t, open(t, spec, root, m.Train, "")), all(t, open(t, spec, root, m.Validation, "")).Inputs[0].F32, all(t, open(t, spec, root, m.Test, "")).Inputs[0].F32
		if diff := cmp.Diff(all(t, open(t, plain, root, alone, "")).Inputs[0].F32, tested); diff != "" {
			t.Errorf("seed %d: the validation set changes the test set (-without +with):\n%s", seed, diff)
		}
		if !slices.Contains(train.Targets[0].I32, 2) {
			t.Errorf("seed %d: no cedar is left for training", seed)
		}
		if share := float64(len(held)) / float64(102-len(tested)); share < 0.1 || share > 0.4 {
			t.Errorf("seed %d: a share of %.2f is for validation, want about 0.25", seed, share)
		}
		every := slices.Sorted(slices.Values(slices.Concat(train.Inputs[0].F32, held, tested)))
		if len(every) != 102 || len(slices.Compact(every)) != 102 {
			t.Errorf("seed %d: %d records in three sets, want each of 102 once", seed, len(every))
		}
	}
	spec, err := Decode(with(section, map[string]any{"validation": "other.csv"}))
	if err != nil {
		t.Fatal(err)
	}
	m, err := BuildAll(t.Context(), spec, root)
	if err != nil {
		t.Fatal(err)
	}
	if got := all(t, open(t, spec, root, m.Validation, "")); m.Test != nil || m.Train.Records != 102 || !slices.Equal(got.Inputs[0].F32, []float32{7, 8}) || !slices.Equal(got.Targets[0].I32, []int32{0, 2}) {
		t.Errorf("validation file: %v %v; %d training records", got.Inputs[0].F32, got.Targets[0].I32, m.Train.Records)
	}
}
