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

func otherKey(customer, _ int) string { return customerKey(customer+1000, 0) }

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
			if second.Test == nil || second.Test.Manifest.Records < int64(len(rows)/15) { // The bound for two hashes leaves about half of the fifth.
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

	// A table that gives its old rows both new keys and new values has no rows that are known to be new.
	for _, from := range []int{0, 50} {
		rekeyed, err := resolveTable(t, root, continuedTable, exportHeader, monthlyExport(1, from, 500, otherKey))
		noError(t, err)
		if !hasNoTestScore(rekeyed) {
			t.Errorf("a table with new keys and values, from customer %d on, is tested", from)
		}
	}
}

func TestRowsWithOtherIDsKeepTheirTestScore(t *testing.T) {
	backward := func(rows []string) []string {
		return generate(len(rows), func(i int, _ *rand.Rand) string {
			_, values, _ := strings.Cut(rows[len(rows)-1-i], ",")
			return rowNumber(0, i) + "," + values
		})
	}
	withoutKeys := generate(450, func(i int, _ *rand.Rand) string {
		_, values, _ := strings.Cut(monthlyExport(0, 50+i, 51+i, rowNumber)[0], ",")
		return values
	})

	for _, c := range []struct {
		name, header string
		old, now     []string
	}{
		{"renumbered", exportHeader, monthlyExport(0, 0, 400, rowNumber), monthlyExport(0, 50, 500, rowNumber)},
		{"sorted and renumbered", exportHeader, monthlyExport(0, 0, 400, rowNumber), backward(monthlyExport(0, 0, 400, rowNumber))},
		{"new keys", exportHeader, monthlyExport(0, 0, 400, customerKey), monthlyExport(0, 0, 500, otherKey)},
		{"new keys, and fewer rows", exportHeader, monthlyExport(0, 0, 400, customerKey), monthlyExport(0, 50, 500, otherKey)},
		{"no keys", "days,a,b,y", monthlyExport(0, 0, 400, customerKey), withoutKeys},
	} {
		t.Run(c.name, func(t *testing.T) {
			root := t.TempDir()
			first, err := resolveTable(t, root, automaticTable, exportHeader, c.old)
			noError(t, err)
			trainTo(t, first, 1, "first.safetensors")
			trained := valuesBySplit(t, first, "a")[shard.Train]

			second, err := resolveTable(t, root, continuedTable, c.header, c.now)
			noError(t, err)
			wantStable(t, second)
			if !second.Isolated(shard.Test) {
				t.Fatal("the job has no test set that counts as unseen")
			}
			wantUntrained(t, second, trained)
			if id := second.Spec.Data.RowID(); id != "" {
				t.Errorf("the job still identifies its rows by %q", id)
			}

			// The next model's bound refers to the inputs, and still covers the first model.
			trainTo(t, second, 1, "second.safetensors")
			trained = append(trained, valuesBySplit(t, second, "a")[shard.Train]...)
			third, err := resolveTable(t, root, continuedTable, exportHeader, monthlyExport(0, 20, 600, rowNumber), "model=second.safetensors")
			noError(t, err)
			if !third.Isolated(shard.Test) {
				t.Fatal("the third job has no test set that counts as unseen")
			}
			wantUntrained(t, third, trained)
		})
	}
}

// Categories have no quantiles, so only the model's checksums can show that these rows are old.
func TestChangedCategoriesGetNoTestScore(t *testing.T) {
	const header = "plan,c1,c2,c3,c4,c5,y"
	table := func(rows, changed int) []string {
		return generate(rows, func(i int, _ *rand.Rand) string {
			random := rand.New(rand.NewPCG(uint64(i), 7))
			plan := random.IntN(3)
			if i < changed {
				plan = (plan + 1) % 3
			}
			row := fmt.Sprint("p", plan)
			for range 5 {
				row += fmt.Sprint(",v", random.IntN(9))
			}
			return fmt.Sprint(row, ",", random.IntN(2) == 0)
		})
	}
	root := t.TempDir()
	first, err := resolveTable(t, root, automaticTable, header, table(400, 0))
	noError(t, err)
	trainTo(t, first, 1, "first.safetensors")

	reversed := table(400, 400)
	slices.Reverse(reversed)
	for name, c := range map[string]struct {
		rows   []string
		tested bool
	}{
		"a changed column":        {table(400, 400), false},
		"and appended rows":       {table(500, 400), false},
		"in another order":        {reversed, false},
		"a quarter of the values": {table(400, 100), false},
		"two corrected values":    {table(400, 2), true},
		"only new rows":           {table(900, 0)[400:], true},
	} {
		second, err := resolveTable(t, root, continuedTable, header, c.rows)
		noError(t, err)
		if c.tested == hasNoTestScore(second) {
			t.Errorf("%s: the job is tested: %t", name, !c.tested)
		}
	}
}

// A table of categories has no quantiles either, so only the model's sketches can show whether its ids have moved.
func TestCategoriesAreRecognizedByWhatIsUnchanged(t *testing.T) {
	const header = "key,plan,c1,c2,c3,c4,c5,y"
	table := func(from, to, month int, key func(customer, row int) string) []string {
		return generate(to-from, func(i int, _ *rand.Rand) string {
			random := rand.New(rand.NewPCG(uint64(from+i), 7))
			row := fmt.Sprint(key(from+i, i), ",p", (random.IntN(3)+month)%3)
			for range 5 {
				row += fmt.Sprint(",v", random.IntN(9))
			}
			return fmt.Sprint(row, ",", random.IntN(2) == 0)
		})
	}
	namedRow := func(_, row int) string { return fmt.Sprint("row", row+1) }

	for _, c := range []struct {
		name            string
		key             func(customer, row int) string
		from, to, month int
		want            string
	}{
		{"serial numbers", rowNumber, 0, 700, 1, "key"},
		{"row numbers of a table with few old rows", rowNumber, 500, 1100, 0, ""},
		{"serial numbers without the last rows", rowNumber, 0, 570, 1, "key"},
		{"fewer row numbers", rowNumber, 20, 590, 0, ""},
		{"keys of other customers", customerKey, 50, 700, 1, "key"},
		{"row numbers", rowNumber, 20, 700, 0, ""},
		{"named rows", namedRow, 20, 600, 0, ""},
	} {
		root := t.TempDir()
		first, err := resolveTable(t, root, automaticTable, header, table(0, 600, 0, c.key))
		noError(t, err)
		trainTo(t, first, 1, "first.safetensors")

		second, err := resolveTable(t, root, continuedTable, header, table(c.from, c.to, c.month, c.key))
		noError(t, err)
		if !second.Isolated(shard.Test) {
			t.Errorf("%s: the job has no test set that counts as unseen", c.name)
		}
		if got := second.Spec.Data.RowID(); got != c.want {
			t.Errorf("%s: the rows are identified by %q, want %q", c.name, got, c.want)
		}
	}
}

func TestModelStoresNoSparseID(t *testing.T) {
	phone := func(customer, _ int) string { return fmt.Sprint("T", 1700000000+customer*7919) }
	j, err := resolveTable(t, t.TempDir(), automaticTable, exportHeader, monthlyExport(0, 0, 400, phone))
	noError(t, err)
	if j.Spec.Data.RowID() != "key" {
		t.Fatal("the job has no row id")
	}
	if numbers := j.Train.Manifest.Fit.Unseen.Checksums.Numbers; numbers != nil {
		t.Errorf("the model would store the ids %d and %d", numbers.First, numbers.Last)
	}
}

func TestNewBatchOfAnExperimentIsTested(t *testing.T) {
	batch := func(seed uint64) []string {
		random := rand.New(rand.NewPCG(seed, 1))
		return generate(480, func(i int, _ *rand.Rand) string {
			return fmt.Sprintf("s%d,d%d,%.4f,%.4f,g%d", i%2, i/2%3, random.Float64(), random.Float64(), i/6%2)
		})
	}
	root := t.TempDir()
	first, err := resolveTable(t, root, automaticTable, "sex,diet,a,b,y", batch(1))
	noError(t, err)
	trainTo(t, first, 1, "first.safetensors")

	second, err := resolveTable(t, root, continuedTable, "sex,diet,a,b,y", batch(2))
	noError(t, err)
	if second.Test == nil {
		t.Error("the new batch has no test set")
	}
}

// Rows with equal inputs would otherwise share their second position, and be held out together.
func TestIDsSpreadEqualInputsOverTheSplits(t *testing.T) {
	rows := generate(1000, func(i int, random *rand.Rand) string {
		return fmt.Sprintf("%s,v%d,%t", customerKey(i, 0), i%10, random.IntN(2) == 0)
	})
	j, err := resolveTable(t, t.TempDir(), automaticTable, "key,a,y", rows)
	noError(t, err)
	tested := valuesBySplit(t, j, "a")[shard.Test]
	for v := range 10 {
		if n := countShared(tested, []string{fmt.Sprint("v", v)}); n < 8 || n > 35 {
			t.Errorf("%d of the 100 rows with the value %d are tested", n, v)
		}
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
		{"0.123456789012", "0.123457"},
		{"-1162.0412345678", "-1162.041235"},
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

func TestRowsKeepTheirSplitsWhenPrintedWithFewerDigits(t *testing.T) {
	table := func(format string) []string {
		return generate(400, func(i int, _ *rand.Rand) string {
			random := rand.New(rand.NewPCG(uint64(i), 3))
			return fmt.Sprintf("%.3f,"+format+",%t", float64(i*7919%1000+1)/1000, random.NormFloat64(), i%4 == 0)
		})
	}
	root := t.TempDir()
	first, err := resolveTable(t, root, automaticTable, "a,b,y", table("%v"))
	noError(t, err)
	trainTo(t, first, 1, "first.safetensors")
	trained := valuesBySplit(t, first, "a")[shard.Train]

	for _, rows := range [][]string{table("%f")[20:], slices.Concat(table("%v"), table("%f"))[20:]} {
		second, err := resolveTable(t, root, continuedTable, "a,b,y", rows)
		noError(t, err)
		if !second.Isolated(shard.Test) {
			t.Fatal("the job has no test set that counts as unseen")
		}
		wantUntrained(t, second, trained)
	}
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
