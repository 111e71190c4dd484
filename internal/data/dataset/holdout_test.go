package dataset

import (
	"fmt"
	"image/color"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// testRows returns the only input, x, of the test records.
func testRows(t *testing.T, section map[string]any, root string) []float32 {
	t.Helper()
	spec, _, test := build(t, section, root)
	return all(t, open(t, spec, root, test, "")).Inputs[0].F32
}

func splitSection(test map[string]any) map[string]any {
	return map[string]any{"format": "csv", "train": "t.csv", "target": "y", "test": test, "normalise": "none"}
}

func TestFractionIsExact(t *testing.T) {
	root := writeFiles(t, map[string][]byte{
		"t.csv": []byte(lines("x,y", 50, func(i int) string { return fmt.Sprintf("%d,%d", i, i*i) })),
		"gaps.csv": []byte(lines("x,y", 100, func(i int) string { // half of the rows have no target
			return fmt.Sprintf("%d,%s", i, []string{"", fmt.Sprint(i)}[i%2])
		})),
	})
	for seed := range 6 {
		section := splitSection(map[string]any{"fraction": 0.2, "seed": seed, "stratify": seed%2 == 0})
		for _, c := range []struct {
			changes     map[string]any
			train, test int64
		}{
			{nil, 40, 10},
			{map[string]any{"train": map[string]any{"path": "t.csv", "skip": 7, "take": 20}}, 16, 4},
			{map[string]any{"train": "gaps.csv", "missing": "median"}, 40, 10},
			{map[string]any{"validation": map[string]any{"fraction": 0.1, "stratify": true}}, 36, 10},
		} {
			if _, train, test := build(t, with(section, c.changes), root); train.Records != c.train || test.Records != c.test {
				t.Errorf("seed %d, %v: %d training and %d test records, want %d and %d", seed, c.changes, train.Records, test.Records, c.train, c.test)
			}
		}
	}
}

// Manifests and models of the first splitter keep their split, whatever the job says.
func TestFirstSplitterStays(t *testing.T) {
	root := writeFiles(t, map[string][]byte{"t.csv": []byte(lines("x,y", 50, func(i int) string { return fmt.Sprintf("%d,%d", i, i*i) }))})
	section := splitSection(map[string]any{"fraction": 0.2})
	_, _, stored := build(t, with(section, map[string]any{"splitter": 1}), root)
	if stored.Records != 3 || stored.Fit.Splitter != 0 {
		t.Fatalf("%d test records by splitter %d; the releases have 3, and no version", stored.Records, stored.Fit.Splitter)
	}
	spec := decodeSpec(t, section)
	all(t, open(t, spec, root, stored, "")) // the checksums hold
	if _, test, err := Build(t.Context(), spec.As(shard.Fit{}), root); err != nil || test.Digest() != stored.Digest() {
		t.Errorf("an older model is tested on other records: %v", err)
	}
	_, train, _ := build(t, section, root)
	if _, test, err := Build(t.Context(), spec.As(train.Fit), root); err != nil || test.Records != 10 {
		t.Errorf("a new model is tested on other records: %v", err)
	}
}

func TestSplitByTime(t *testing.T) {
	root := writeFiles(t, map[string][]byte{"t.csv": []byte(lines("day,x,y", 20, func(i int) string { // latest first, two rows a day
		return fmt.Sprintf("%02d/%02d/2024,%d,%d", 6+i/2, 12-i/2, i, i)
	}) + ",20,20\n")})
	for fraction, want := range map[float64][]float32{0.2: {0, 1, 2, 3}, 0.01: {0, 1}} {
		if diff := cmp.Diff(want, testRows(t, splitSection(map[string]any{"fraction": fraction, "time": "day"}), root)); diff != "" {
			t.Errorf("fraction %v (-want +got):\n%s", fraction, diff)
		}
	}
	if got := testRows(t, splitSection(map[string]any{"folds": 4, "fold": 1, "time": "day"}), root); !slices.Equal(got, []float32{12, 13, 14, 15}) {
		t.Errorf("the first fold tests %v", got)
	}
}

// A class or category of one row is missing from the training set of its fold. All folds have all classes.
func TestFolds(t *testing.T) {
	files := map[string][]byte{"t.csv": []byte(lines("x,c,y", 20, func(i int) string { return fmt.Sprintf("%d,a,%d", i, i%2) }) + "20,rare,2\n")}
	for i := range 21 {
		files[fmt.Sprintf("p/%d/%d.png", i/10, i)] = pngOf(t, 1, 1, plain(color.Gray{Y: uint8(i)}))
	}
	root := folder(t, files)
	for _, section := range []map[string]any{
		with(splitSection(nil), map[string]any{"columns": map[string]any{"y": "category", "c": "category"}}),
		{"format": "images", "train": "p", "size": 1, "scale": "none"},
	} {
		var tested []float32
		for fold := 1; fold <= 3; fold++ {
			spec, train, test := build(t, with(section, map[string]any{"test": map[string]any{"folds": 3, "fold": fold, "stratify": true}}), root)
			if train.Records != 14 || len(train.Fit.Classes) != 3 {
				t.Errorf("%s, fold %d: %d training records, classes %v", spec.Format, fold, train.Records, train.Fit.Classes)
			}
			for record := range slices.Chunk(all(t, open(t, spec, root, test, "")).Inputs[0].F32, shapes.Size(test.Input.Shape)) {
				tested = append(tested, record[0])
			}
		}
		if slices.Sort(tested); len(tested) != 21 || len(slices.Compact(tested)) != 21 {
			t.Errorf("%s: tested %v, want each record once", section["format"], tested)
		}
	}
}

func TestBadSplits(t *testing.T) {
	root := writeFiles(t, map[string][]byte{"t.csv": []byte("at,word,x,y\n1,a,1,1\n1,a,2,2\n1,b,3,3\n")})
	for want, test := range map[string]map[string]any{
		`fold must .* 1 to 2\b`:                               {"folds": 2, "fold": 3},
		"fold requires folds":                                 {"fraction": 0.2, "fold": 1},
		"path, fraction and folds .*only one":                 {"fraction": 0.2, "folds": 2, "fold": 1},
		"fold 4 of 4 leaves no records":                       {"folds": 4, "fold": 4},
		"so no rows are left for the test set":                {"fraction": 0.2, "time": "at"},
		"or use fewer folds":                                  {"folds": 3, "fold": 3, "group": "word"},
		`column "word": "a" is not a time`:                    {"fraction": 0.2, "time": "word"},
		`has no column "when"`:                                {"fraction": 0.2, "time": "when"},
		"by group or by time":                                 {"fraction": 0.2, "time": "at", "group": "word"},
		"stratify cannot be combined with a split by time":    {"fraction": 0.2, "time": "at", "stratify": true},
		`the target "y" is also the time column of the split`: {"fraction": 0.2, "time": "y"},
	} {
		spec, err := Decode(with(splitSection(test), map[string]any{"columns": map[string]any{"word": "ignore"}}))
		if err == nil {
			_, err = BuildAll(t.Context(), spec, root)
		}
		if err == nil || !matches(want, err.Error()) {
			t.Errorf("test: %v gives %v, want %s", test, err, want)
		}
	}
}
