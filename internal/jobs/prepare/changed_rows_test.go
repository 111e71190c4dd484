package prepare_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

const exportHeader = "key,days,a,b,y"

// monthlyExport returns the customers from up to but excluding to, whose days grow with the month. The key of a row is
// the result of the given function for the numbers of its customer and of the row.
func monthlyExport(month, from, to int, key func(customer, row int) string) []string {
	customers := measurements(1, 600)[from:to]
	return generate(len(customers), func(i int, _ *rand.Rand) string {
		return fmt.Sprintf("%s,%d,%s", key(from+i, i), (from+i)*7919%2000+31*month, customers[i])
	})
}

func customerKey(customer, _ int) string { return fmt.Sprintf("C%08x", uint32(customer)*2654435761) }

func rowNumber(_, row int) string { return fmt.Sprint(row + 1) }

func frameIndex(_, row int) string { return fmt.Sprint(row) }

func hasNoTestScore(j *prepare.Job) bool {
	explained := slices.ContainsFunc(defaults.Of(j.Spec).Notes, func(note string) bool { return strings.Contains(note, "no test score") })
	return j.Test == nil && explained
}

func TestChangedRowsKeepTheirSplitsByID(t *testing.T) {
	root := t.TempDir()
	first, err := resolveTable(t, root, automaticTable, exportHeader, monthlyExport(0, 0, 400, customerKey))
	noError(t, err)
	wantStable(t, first)
	trainTo(t, first, 1, "first.safetensors")
	trained := valuesBySplit(t, first, "a")[shard.Train]

	later := monthlyExport(1, 50, 500, customerKey)
	for name, rows := range map[string][]string{
		"the next month":  later,
		"two months":      slices.Concat(later, monthlyExport(2, 50, 600, customerKey)),
		"appended months": slices.Concat(monthlyExport(0, 0, 400, customerKey), later, monthlyExport(2, 50, 600, customerKey)),
	} {
		for _, overrides := range [][]string{nil, {fromFirst}} {
			text := continuedTable
			if overrides != nil {
				text = automaticTable
			}
			second, err := resolveTable(t, root, text, exportHeader, rows, overrides...)
			noError(t, err)
			if second.Test == nil || second.Test.Manifest.Records < int64(len(rows)/10) {
				t.Fatalf("%s: the test set is missing or too small", name)
			}
			wantUntrained(t, second, trained)
			values := valuesBySplit(t, second, "key")
			if n := countShared(values[shard.Test], values[shard.Train]); n > 0 {
				t.Errorf("%s: %d test rows have the key of a training row", name, n)
			}
			if warned := warningsOf(second, "may have been trained on"); warned != nil {
				t.Errorf("%s: warnings about %v", name, warned)
			}
		}
	}

	// A table that gives its old rows new keys has no rows that are known to be new.
	rekeyed, err := resolveTable(t, root, continuedTable, exportHeader, monthlyExport(1, 0, 400, func(customer, _ int) string { return customerKey(customer+1000, 0) }))
	noError(t, err)
	if !hasNoTestScore(rekeyed) {
		t.Error("a table with new keys is tested")
	}
}

func TestSerialNumbersAreToldFromRowNumbers(t *testing.T) {
	serial := func(customer, _ int) string { return fmt.Sprint(customer + 1) }
	root := t.TempDir()
	first, err := resolveTable(t, root, automaticTable, exportHeader, monthlyExport(0, 0, 400, serial))
	noError(t, err)
	trainTo(t, first, 1, "first.safetensors")
	trained := valuesBySplit(t, first, "a")[shard.Train]

	for name, rows := range map[string][]string{
		"some customers have left": monthlyExport(1, 50, 500, serial),
		"all customers are there":  monthlyExport(1, 0, 500, serial),
	} {
		second, err := resolveTable(t, root, continuedTable, exportHeader, rows)
		noError(t, err)
		if !second.Isolated(shard.Test) {
			t.Fatalf("%s: the job has no test set that counts as unseen", name)
		}
		wantUntrained(t, second, trained)
		if warned := warningsOf(second, "does not continue exactly"); warned != nil {
			t.Errorf("%s: warnings about %v", name, warned)
		}
	}

	renumbered, err := resolveTable(t, root, continuedTable, exportHeader, monthlyExport(0, 50, 500, rowNumber))
	noError(t, err)
	wantStable(t, renumbered)
	if !hasNoTestScore(renumbered) {
		t.Error("the renumbered rows count as new")
	}
	if id := renumbered.Spec.Data.RowID(); id != "" {
		t.Errorf("the job still identifies its rows by %q", id)
	}

	onlyNew, err := resolveTable(t, root, continuedTable, exportHeader, monthlyExport(1, 400, 600, rowNumber))
	noError(t, err)
	if onlyNew.Test == nil {
		t.Error("a table of new rows has no test set")
	}
}

func TestChangedRowsWithoutIDGetNoTestScore(t *testing.T) {
	root := t.TempDir()
	first, err := resolveTable(t, root, automaticTable, exportHeader, monthlyExport(0, 0, 400, frameIndex))
	noError(t, err)
	trainTo(t, first, 1, "first.safetensors")
	trained := valuesBySplit(t, first, "a")[shard.Train]

	changed, err := resolveTable(t, root, continuedTable, exportHeader, monthlyExport(1, 50, 500, frameIndex))
	noError(t, err)
	wantStable(t, changed)
	if !hasNoTestScore(changed) || changed.FairStart {
		t.Error("the changed rows count as new")
	}

	// An index does not count as an id, so rows that have only moved are still recognized by their inputs.
	for _, rows := range [][]string{monthlyExport(0, 50, 500, frameIndex), monthlyExport(1, 400, 600, frameIndex)} {
		second, err := resolveTable(t, root, continuedTable, exportHeader, rows)
		noError(t, err)
		if second.Test == nil {
			t.Fatal("a table without changed rows has no test set")
		}
		wantUntrained(t, second, trained)
	}

	declared, err := resolveTable(t, root, continuedTable, exportHeader, monthlyExport(1, 50, 500, frameIndex), "data.appended_at=0")
	noError(t, err)
	if declared.Test == nil {
		t.Error("the remedy does not bring the test set back")
	}
}

func TestCopiesWithDistinctIDsStayInOneSplit(t *testing.T) {
	for _, copies := range []int{9, 300} {
		rows := measurements(1, 1000)
		rows = append(rows, rows[:copies]...)
		j, err := resolveTable(t, t.TempDir(), automaticTable, "key,a,b,y", generate(len(rows), func(i int, _ *rand.Rand) string { return customerKey(i, 0) + "," + rows[i] }))
		noError(t, err)
		splitOf := map[string]shard.Split{}
		for split, keys := range valuesBySplit(t, j, "key") {
			for _, key := range keys {
				splitOf[key] = split
			}
		}
		for i := range copies {
			if original, copied := splitOf[customerKey(i, 0)], splitOf[customerKey(1000+i, 0)]; original != copied {
				t.Errorf("with %d copies, row %d is in the %s set, and its copy in the %s set", copies, i, original, copied)
			}
		}
	}
}

func TestRoundedCopiesStayInOneSplit(t *testing.T) {
	for _, spellings := range [][2]string{
		{"116.204", "116.20399999999998"},
		{"116.204", "116.2040023803711"}, // as a float32
		{"0", "5.551115123125783e-17"},
		{"123456789", "123456789.00000001"},
	} {
		originals := measurements(1, 150)
		rows := generate(300, func(i int, _ *rand.Rand) string { return spellings[i/150] + "," + originals[i%150] })
		for _, overrides := range [][]string{nil, {"data.validation.copies=together"}, {"data.test={folds: 5, fold: 2}"}} {
			j, err := resolveTable(t, t.TempDir(), automaticTable, "noisy,a,b,y", rows, append(overrides, "data.columns.noisy=number")...)
			noError(t, err)
			values := valuesBySplit(t, j, "a")
			if n := countShared(slices.Concat(values[shard.Test], values[shard.Validation]), values[shard.Train]); n > 0 {
				t.Errorf("%v with %v: %d held-out rows are copies of training rows", spellings, overrides, n)
			}
		}
	}
}

// The bound of a model refers to its rounded numbers, even if the next table has no copies.
func TestContinuedModelRoundsAsBefore(t *testing.T) {
	root := t.TempDir()
	rows := generate(400, func(i int, random *rand.Rand) string {
		return fmt.Sprintf("%.3f,%.5f,%t", float64(i*7919%1000+1)/1000, random.Float64(), i%4 == 0)
	})
	noisy := generate(100, func(i int, _ *rand.Rand) string { return strings.Replace(rows[i], ",", "00000001,", 1) })
	first, err := resolveTable(t, root, automaticTable, "a,b,y", slices.Concat(rows[:300], noisy))
	noError(t, err)
	wantStable(t, first)
	trainTo(t, first, 1, "first.safetensors")
	trained := valuesBySplit(t, first, "a")[shard.Train]

	second, err := resolveTable(t, root, continuedTable, "a,b,y", rows)
	noError(t, err)
	if !second.Isolated(shard.Test) {
		t.Error("the test set does not count as unseen")
	}
	wantUntrained(t, second, trained)
}

func TestContinuedJobValidatesEveryClass(t *testing.T) {
	// Half of the rows are divided among 20 small classes.
	table := func(seed uint64) []string {
		rows := measurements(seed, 600)
		return generate(len(rows), func(i int, _ *rand.Rand) string {
			return fmt.Sprintf("%s,c%d", rows[i][:strings.LastIndex(rows[i], ",")], max(i%40-19, 0))
		})
	}
	root := t.TempDir()
	first, err := resolveTable(t, root, automaticTable, "a,b,y", table(1))
	noError(t, err)
	trainTo(t, first, 1, "first.safetensors")
	trained := valuesBySplit(t, first, "a")[shard.Train]

	second, err := resolveTable(t, root, continuedTable, "a,b,y", slices.Concat(table(2)[:200], table(1)[100:]))
	noError(t, err)
	classes, values := valuesBySplit(t, second, "y"), valuesBySplit(t, second, "a")
	for class := range 21 {
		name := []string{fmt.Sprint("c", class)}
		if tested := countShared(classes[shard.Test], name); tested > 1 && countShared(classes[shard.Validation], name) == 0 {
			t.Errorf("class %d has %d test rows, but no validation row", class, tested)
		}
	}
	if n := countShared(slices.Concat(values[shard.Test], values[shard.Validation]), trained); n > 0 {
		t.Errorf("the start model was trained on %d held-out rows", n)
	}

	// The same table keeps these splits in a later job.
	trainTo(t, second, 1, "second.safetensors")
	third, err := resolveTable(t, root, continuedTable, "a,b,y", slices.Concat(table(2)[:200], table(1)[100:]), "model=second.safetensors")
	noError(t, err)
	if got := valuesBySplit(t, third, "a")[shard.Validation]; !slices.Equal(got, values[shard.Validation]) {
		t.Errorf("the validation rows %v have become %v", values[shard.Validation], got)
	}
}
