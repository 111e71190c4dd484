package prepare_test

import (
	"bytes"
	"fmt"
	"image"
	"image/png"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// labelled is a record whose inputs follow from its id.
type labelled struct{ id, class int }

func (r labelled) words() []string {
	return []string{fmt.Sprint("w", 10+r.id%10), fmt.Sprint("w", 20+r.id/10%10), fmt.Sprint("w", 30+r.id/100)}
}

// numbered returns the records with the ids from up to but excluding to, in three classes.
func numbered(from, to int) (all []labelled) {
	for id := from; id < to; id++ {
		all = append(all, labelled{id, id % 3})
	}
	return all
}

// recordFormat describes how to train on labelled records in one data format.
type recordFormat struct {
	family, data, model string
	extension, header   string
	line                func(r labelled) string // nil for images
}

// write stores the records below root, and returns their path and their ids in the order in which they are read.
func (f recordFormat) write(t *testing.T, root, name string, records []labelled) (path string, ids []int) {
	if f.line == nil {
		records = slices.Clone(records)
		slices.SortStableFunc(records, func(a, b labelled) int { return a.class - b.class })
	}
	text := f.header
	for i, r := range records {
		ids = append(ids, r.id)
		if f.line != nil {
			text += f.line(r) + "\n"
			continue
		}
		pixels, file := image.NewGray(image.Rect(0, 0, 4, 4)), new(bytes.Buffer)
		pixels.Pix[0], pixels.Pix[1] = byte(r.id), byte(r.id>>8)
		noError(t, png.Encode(file, pixels))
		hubtest.Write(t, root, fmt.Sprintf("%s/c%d/%04d.png", name, r.class, i), file.String())
	}
	if f.line != nil {
		hubtest.Write(t, root, name+f.extension, text)
	}
	return name + f.extension, ids
}

// idsBySplit returns the ids of the records in each split, given the ids of all records in the order of their files.
func idsBySplit(t *testing.T, j *prepare.Job, ids []int) map[shard.Split][]int {
	t.Helper()
	found := map[shard.Split][]int{}
	for name, split := range j.Splits() {
		stream, err := dataset.StreamSplit(j.Spec.Data, j.Root, split.Manifest)
		noError(t, err)
		noError(t, stream.Each(t.Context(), func(r *dataset.Record) error {
			found[name] = append(found[name], ids[r.Number])
			return nil
		}))
	}
	return found
}

func TestChangedDataAreTestedOnUnseenRecords(t *testing.T) {
	const dense = "[flatten, {dense: 3}]\nloss: cross_entropy"
	sentence := func(r labelled) string { return fmt.Sprintf("%s,c%d", strings.Join(r.words(), " "), r.class) }
	for name, f := range map[string]recordFormat{
		"table": {"", "format: csv, target: y, columns: {y: category}", dense, ".csv", "a,b,y\n", func(r labelled) string {
			return fmt.Sprintf("%d,%d,c%d", r.id*7919%1009, r.id*r.id%997, r.class)
		}},
		"texts": {"bert", "format: csv, target: y, columns: {x: text, y: category}", "base", ".csv", "x,y\n", sentence},
		"tagged": {"bert", "format: tagged", "base", ".conll", "", func(r labelled) string {
			tag := fmt.Sprintf(" c%d\n", r.class)
			return strings.Join(r.words(), tag) + tag
		}},
		"images": {"", "format: images, size: 4", dense, "", "", nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			root := t.TempDir()
			if f.family != "" {
				addBase(t, root, f.family)
			}
			stratify := ""
			if strings.Contains(f.data, "csv") || f.line == nil {
				stratify = ", stratify: true"
			}

			// train trains the model with the given name, and checks its held-out records against those of its ancestors.
			var trained []int
			train := func(name, model string, records []labelled) map[shard.Split][]int {
				t.Helper()
				path, ids := f.write(t, root, name, records)
				spec, err := job.Decode("job.yaml", fmt.Appendf(nil, "name: job\nmodel: %s\noptimizer: adam\nepochs: 1\nglobal_batch: 8\n"+
					"data: {train: %s, %s, test: {fraction: 0.2%s}, validation: {fraction: 0.1}}\n", model, path, f.data, stratify), nil)
				noError(t, err)
				j, err := prepare.New(t.Context(), spec, root)
				noError(t, err)
				trainTo(t, j, 1, name+".safetensors")

				splits := idsBySplit(t, j, ids)
				trained = append(trained, splits[shard.Train]...)
				for _, id := range slices.Concat(splits[shard.Test], splits[shard.Validation]) {
					if slices.Contains(trained, id) {
						t.Errorf("%s: record %d is held out, but has been trained on", name, id)
					}
				}
				if n := len(splits[shard.Test]); n < len(records)/10 {
					t.Errorf("%s: only %d of %d records are tested", name, n, len(records))
				}
				if warned := warningsOf(j, "may have been trained on"); warned != nil {
					t.Errorf("%s: warnings about %v", name, warned)
				}
				return splits
			}

			first := train("first", f.model, numbered(0, 150))
			if again := train("again", "first.safetensors", numbered(0, 150)); !slices.Equal(again[shard.Test], first[shard.Test]) {
				t.Errorf("the same data have the test records %v, and then %v", first[shard.Test], again[shard.Test])
			}

			// Remove some records, add others, and shuffle and relabel them all.
			random, changed := rand.New(rand.NewPCG(1, 2)), numbered(50, 220)
			random.Shuffle(len(changed), func(i, j int) { changed[i], changed[j] = changed[j], changed[i] })
			for i := range changed {
				changed[i].class = random.IntN(3)
			}
			train("changed", "again.safetensors", changed)

			// Bring back the records that only the earlier models know, in a merge that repeats many records.
			train("merged", "changed.safetensors", slices.Concat(numbered(100, 220), numbered(0, 150)))
		})
	}
}

func TestChangedTableIsTestedOnUnseenGroups(t *testing.T) {
	const header = "id,dose,a,b,y"
	for _, split := range []string{"data.test={fraction: 0.2, stratify: true}", "data.test={fraction: 0.2, group: id}"} {
		root := t.TempDir()
		first, err := resolveTable(t, root, automaticTable, header, visitsOf(1), split, "data.test.group=id")
		noError(t, err)
		trainTo(t, first, 1, "first.safetensors")

		rows := slices.Concat(visitsOf(2), visitsOf(1)[70:])
		second, err := resolveTable(t, root, automaticTable, header, rows, split, fromFirst)
		noError(t, err)
		wantDisjoint(t, second, "id")
		wantUntrained(t, second, valuesBySplit(t, first, "a")[shard.Train])
		wantStable(t, second)
		if warned := warningsOf(second, "may have been trained on"); warned != nil {
			t.Errorf("%s: warnings about %v", split, warned)
		}
	}
}

func TestManySmallClassesCanBeContinued(t *testing.T) {
	// A third of the rows have a class of their own, so some rows with low hashes must be trained on.
	table := func(seed uint64) (rows []string) {
		for i, row := range measurements(seed, 600) {
			class := i % 40
			if i%3 == 0 {
				class = 40 + i
			}
			rows = append(rows, fmt.Sprintf("%s,c%d", row[:strings.LastIndex(row, ",")], class))
		}
		return rows
	}
	root := t.TempDir()
	first, err := resolveTable(t, root, automaticTable, "a,b,y", table(1), "data.columns.y=category")
	noError(t, err)
	if len(first.Train.Manifest.Fit.Unseen.Gaps) == 0 {
		t.Fatal("the first model has no gaps, so the test does not check them")
	}
	trainTo(t, first, 1, "first.safetensors")
	trained := valuesBySplit(t, first, "a")[shard.Train]

	// The old rows come back with other labels, between new rows.
	rows := slices.Concat(table(2), table(1))
	for i := range rows {
		rows[i] = fmt.Sprintf("%s,c%d", rows[i][:strings.LastIndex(rows[i], ",")], i%40)
	}
	second, err := resolveTable(t, root, continuedTable, "a,b,y", rows)
	noError(t, err)
	wantUntrained(t, second, trained)
	wantStable(t, second)
	for _, text := range []string{"may have been trained on", "the test set has only"} {
		if warned := warningsOf(second, text); warned != nil {
			t.Errorf("warnings about %v: %s", warned, text)
		}
	}
}

func TestTableWithoutUnseenRowsIsRefused(t *testing.T) {
	root, rows := t.TempDir(), measurements(1, 200)
	first, err := resolveTable(t, root, automaticTable, "a,b,y", rows)
	noError(t, err)
	trainTo(t, first, 1, "first.safetensors")

	trained := valuesBySplit(t, first, "a")[shard.Train]
	rows = slices.DeleteFunc(rows, func(row string) bool { return !slices.Contains(trained, strings.Split(row, ",")[0]) })
	const remedy = "data.unseen.below=1"
	if _, err = resolveTable(t, root, continuedTable, "a,b,y", rows[1:]); err == nil || !strings.Contains(err.Error(), remedy) {
		t.Errorf("got %v, want a refusal", err)
	}

	declared, err := resolveTable(t, root, continuedTable, "a,b,y", measurements(2, 100), remedy)
	noError(t, err)
	wantStratified(t, declared)
	if warned := warningsOf(declared, "may have been trained on"); warned != nil {
		t.Errorf("warnings about %v", warned)
	}

	// The second model's bound says nothing about the rows of the first model.
	trainTo(t, declared, 1, "first.safetensors")
	merged, err := resolveTable(t, root, continuedTable, "a,b,y", slices.Concat(measurements(1, 200), measurements(2, 100)))
	noError(t, err)
	if merged.Isolated(shard.Test) {
		t.Error("the test set counts as unseen, although it may have training rows of the first model")
	}
}
