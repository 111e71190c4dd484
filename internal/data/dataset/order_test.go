package dataset

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// unevenness returns the mean and the largest chi-squared statistic of 100 classes, over all runs of 50 steps.
func unevenness(classes []int32, batch int) (mean, worst float64) {
	var counts [100]float64
	span, runs := 50*batch, 0.0
	for i, class := range classes {
		counts[class]++
		if i >= span {
			counts[classes[i-span]]--
		}
		if i+1 < span || (i+1)%batch != 0 {
			continue
		}

		chi, expected := 0.0, float64(span)/100
		for _, n := range counts {
			chi += (n - expected) * (n - expected) / expected
		}
		mean, worst = mean+chi, max(worst, chi)
		runs++
	}
	return mean / runs, worst
}

func TestAMillionSortedRecordsAreMixedAsByATrueShuffle(t *testing.T) {
	const records, batch = 1_000_000, 64
	sorted := make([]byte, records)
	for i := range sorted {
		sorted[i] = byte(i * 100 / records)
	}
	root := writeFiles(t, map[string][]byte{"images": idxFile(sorted, records, 1, 1), "labels": idxFile(sorted, records)})

	epoch := func(order Preshuffle) (classes []int32) {
		spec := decodeSpec(t, idxSection)
		spec.Preshuffle, spec.Decoding.Cache = order, t.TempDir()
		m, _, err := Build(t.Context(), spec, root)
		if err != nil {
			t.Fatal(err)
		}

		m.Window = shard.WindowFor(3 * 224 * 224) // that of photos: 445
		sampler, _ := shard.NewSampler(m, 1, 4, batch)
		batches := open(t, spec, root, m, "").BatchReader(sampler)
		for step := range sampler.StepsPerEpoch() {
			b, err := batches.Read([]int{0, 1, 2, 3}, 0, step)
			if err != nil {
				t.Fatal(err)
			}
			classes = append(classes, b.Target(0).I32...)
		}
		return classes
	}

	mean, worst := unevenness(epoch(PreshuffleAlways), batch)
	classes := epoch(PreshuffleNever)
	unmixed, _ := unevenness(classes, batch)
	rand.New(rand.NewPCG(1, 2)).Shuffle(records, func(i, j int) { classes[i], classes[j] = classes[j], classes[i] })
	trueMean, trueWorst := unevenness(classes, batch)

	t.Logf("chi-squared: mean %.1f, worst %.1f; of a true shuffle %.1f and %.1f; without preshuffle %.0f", mean, worst, trueMean, trueWorst, unmixed)
	if mean > 1.05*trueMean || worst > 1.2*trueWorst || unmixed < 100*trueMean {
		t.Error("only preshuffled classes should be as even as those of a true shuffle")
	}
}

// placedRecords returns the places and the bytes of a split's records, as predictions get them.
func placedRecords(t *testing.T, spec Spec, root string, m *shard.Manifest) (records []string) {
	t.Helper()
	s, err := StreamSplit(spec, root, m)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range []*Stream{s, open(t, spec, root, m, "").Stream()} {
		if err := s.Each(t.Context(), func(r *Record) error {
			records = append(records, fmt.Sprint(r.Number, r.Line, r.File, core.DataOf(r).Planes))
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	return records
}

func TestPreshufflingChangesOnlyTheStoredOrderOfTraining(t *testing.T) {
	rows := []byte("x,y\n")
	for i := range 200 {
		rows = fmt.Appendf(rows, "%d,%d\n", i, i*i%17)
	}
	tables, held := writeFiles(t, map[string][]byte{"t.csv": rows}), map[string]any{"fraction": 0.25}
	table := map[string]any{"format": "csv", "train": "t.csv", "target": "y", "test": held, "validation": held, "refit": true}

	for _, c := range []struct {
		root    string
		section map[string]any
	}{
		{tables, table},
		{tables, with(table, map[string]any{"test": map[string]any{"folds": 4, "fold": 2}})},
		{tables, with(table, map[string]any{"format": "series", "window": 3})},
		{numberedImages(t), with(numberedSection(".", 0.5), map[string]any{"test": held})},
	} {
		plain := decodeSpec(t, c.section)
		want, err := BuildAll(t.Context(), plain, c.root)
		if err != nil {
			t.Fatal(err)
		}

		for _, cache := range []string{"", t.TempDir()} {
			spec := plain
			spec.Preshuffle, spec.Decoding.Cache = PreshuffleAlways, cache
			got, err := BuildAll(t.Context(), spec, c.root)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(want.Test, got.Test) + cmp.Diff(want.Validation, got.Validation) + cmp.Diff(want.Train.Fit, got.Train.Fit); diff != "" {
				t.Errorf("%v: the held-out records or the fit differ:\n%s", c.section, diff)
			}

			for _, m := range [][2]*shard.Manifest{{want.Train, got.Train}, {want.Train.All(), got.Train.All()}} {
				if m[0] != nil && (slices.Equal(m[0].Shards, m[1].Shards) || !slices.Equal(placedRecords(t, plain, c.root, m[0]), placedRecords(t, spec, c.root, m[1]))) {
					t.Errorf("%v: split %s should have other shards, and the same streams", c.section, m[0].Split)
				}
			}

			spec.Preshuffle = PreshuffleLarge
			if small, err := BuildAll(t.Context(), spec, c.root); err != nil || !cmp.Equal(want, small) {
				t.Errorf("%v: data within a window have changed; error %v", c.section, err)
			}
		}
	}
}

func TestSortedRecordsAreNoticed(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for name, row := range map[string]func(i int) (x, class int){
		"sorted by class":        func(i int) (int, int) { return random.IntN(99), i / 20 },
		"sorted by a rare class": func(i int) (int, int) { return random.IntN(99), i / 7800 },
		"sorted by an input":     func(i int) (int, int) { return i, random.IntN(2) },
		"random":                 func(int) (int, int) { return random.IntN(99), random.IntN(3) },
		"in turns":               func(i int) (int, int) { return random.IntN(99), i % 3 },
	} {
		rows := []byte("x,y\n")
		for i := range 8000 {
			x, class := row(i)
			rows = fmt.Appendf(rows, "%d,c%d\n", x, class)
		}
		root := writeFiles(t, map[string][]byte{"t.csv": rows})
		spec, m, _ := build(t, map[string]any{"format": "csv", "train": "t.csv", "target": "y", "columns": map[string]any{"y": "category"}}, root)

		m.Window = 445
		if got := isSorted(t.Context(), open(t, spec, root, m, "").t, m); got != strings.HasPrefix(name, "sorted") {
			t.Errorf("%s: isSorted is %v", name, got)
		}
	}
}

func TestShardBytesOfImages(t *testing.T) {
	spec, m, _ := build(t, numberedSection(".", 0.5), numberedImages(t))
	if got, want := spec.ShardBytes(m.Records, 0), m.Records*int64(m.Planes[0].Bytes()); got != want {
		t.Errorf("estimated %d bytes, want %d", got, want)
	}

	spec.Train.Take = 1
	if got := spec.ShardBytes(m.Records, 0); got != 0 {
		t.Errorf("estimated %d bytes for an unknown part of the files", got)
	}
}
