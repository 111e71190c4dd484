package prepare_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// scoresOf returns rows for the header "NAME,a,y". Each person has a level, from which the scores differ a little.
func scoresOf(people, visits int, format string) []string {
	var levels []float64
	return generate(people*visits, func(i int, r *rand.Rand) string {
		if i < people {
			levels = append(levels, 10*r.NormFloat64())
		}
		return fmt.Sprintf(format+",%.5f,%.2f", i%people, r.Float64(), levels[i%people]+r.NormFloat64())
	})
}

func TestGroupsStayAnInputWhateverTheirName(t *testing.T) {
	vendors := generate(600, func(_ int, r *rand.Rand) string {
		vendor := r.IntN(60)
		return fmt.Sprintf("V%d,%.5f,account%d", vendor, r.Float64(), vendor%5)
	})
	// The column "a" reveals the person, so the column of names adds nothing to it.
	traits := generate(300, func(i int, r *rand.Rand) string {
		return fmt.Sprintf("P%d,%d.5,%.2f", i%100, i%100, float64(i%100)+r.NormFloat64())
	})
	for column, rows := range map[string][]string{
		"vendor_id": vendors, "patient_id": scoresOf(80, 6, "P%d"), "id": scoresOf(80, 6, "%d"), "subject#": scoresOf(42, 20, "%d"), "name": traits,
	} {
		j, err := resolveTable(t, t.TempDir(), automaticTable, column+",a,y", rows)
		noError(t, err)
		if n := j.NewValues(t.Context()); n == nil || n.Column != column || n.Unmeasured != "" {
			t.Errorf("%s: the job measures %+v", column, n)
		}
		if got := j.Spec.Value("data.columns." + column); got == "ignore" {
			t.Errorf("%s is ignored", column)
		}
		if group := j.Spec.Data.Group(); group != "" {
			t.Errorf("%s: the job splits by %q", column, group)
		}
	}
}

func TestOwnLayersAcceptNewValuesOfAGroup(t *testing.T) {
	const own = "name: job\ndata: {format: table, train: t.csv, target: y, columns: {who: category}, test: {fraction: 0.2}}\n" +
		"model: [{dense: 1}]\nloss: mse\noptimizer: adam\nglobal_batch: 32\nepochs: 1\n"
	for _, c := range []struct {
		overrides []string
		want      string
	}{{nil, "zero"}, {[]string{"data.unknown=error"}, "error"}} {
		j, err := resolveTable(t, t.TempDir(), own, "who,a,y", scoresOf(80, 6, "P%d"), c.overrides...)
		noError(t, err)
		if got := j.Spec.Data.Options.(*dataset.CSV).Unknown; got != c.want {
			t.Errorf("with %v, data.unknown is %q, want %q", c.overrides, got, c.want)
		}
	}
}

func TestAColumnThatCanBeMeasuredIsPreferred(t *testing.T) {
	const states, years = 48, 17
	rows := generate(states*years, func(i int, r *rand.Rand) string {
		state, year := i/years, i%years
		return fmt.Sprintf("S%d,Y%d,%.2f", state, year, float64(state*29%7)+1.5*float64(year*5%7)+r.NormFloat64())
	})
	j, err := resolveTable(t, t.TempDir(), automaticTable, "state,year,y", rows)
	noError(t, err)
	if n := j.NewValues(t.Context()); n == nil || n.Column != "state" {
		t.Errorf("the job measures %+v", n)
	}
}

func TestDefaultModelPracticesUnknownIDs(t *testing.T) {
	unrelated := generate(900, func(i int, r *rand.Rand) string { return fmt.Sprintf("P%d,%.5f,%.2f", i%150, r.Float64(), r.Float64()) })
	for want, rows := range map[bool][]string{true: scoresOf(150, 6, "P%d"), false: unrelated} {
		root := t.TempDir()
		first, err := resolveTable(t, root, automaticTable, "p,a,y", rows, "data.columns.p=id")
		noError(t, err)
		trainTo(t, first, 1, "first.safetensors")
		second, err := resolveTable(t, root, automaticTable, "p,a,y", rows, "data.columns.p=id", fromFirst)
		noError(t, err)

		for _, j := range []*prepare.Job{first, second} {
			if text := string(j.Spec.Text()); strings.Contains(text, "spatial_dropout") != want {
				t.Errorf("want dropout of ids: %t, but the job is\n%s", want, text)
			}
		}
		if n := second.NewValues(t.Context()); want && !strings.Contains(n.Unmeasured, "start.weights") {
			t.Errorf("the continued job measures %+v", n)
		}
	}
}

func TestOrdinaryColumnsAreNotGroups(t *testing.T) {
	for column, row := range map[string]func(i int, r *rand.Rand) string{
		"amount_paid": func(_ int, r *rand.Rand) string {
			paid := 5 + 2*r.IntN(40)
			return fmt.Sprintf("%d,%.5f,tier%d", paid, r.Float64(), paid/30)
		},
		"uric_acid": func(_ int, r *rand.Rand) string {
			level := r.IntN(40)
			return fmt.Sprintf("%.1f,%.5f,c%d", float64(level)/10, r.Float64(), level%2)
		},
		"age": func(_ int, r *rand.Rand) string {
			age := r.IntN(60)
			return fmt.Sprintf("%d,%.5f,%.2f", 20+age, r.Float64(), float64(age)+r.NormFloat64())
		},
		"region": func(_ int, r *rand.Rand) string {
			region := r.IntN(8)
			return fmt.Sprintf("r%d,%.5f,c%d", region, r.Float64(), region%2)
		},
		"class_name": func(i int, r *rand.Rand) string { return fmt.Sprintf("n%d,%.5f,c%d", i%30, r.Float64(), i%30) },
		"unrelated":  func(i int, r *rand.Rand) string { return fmt.Sprintf("%d,%.5f,c%d", i/2, r.Float64(), r.IntN(2)) },
	} {
		j, err := resolveTable(t, t.TempDir(), automaticTable, column+",a,y", generate(600, row))
		noError(t, err)
		if n := j.NewValues(t.Context()); n != nil {
			t.Errorf("%s: the job measures %+v", column, n)
		}
		if got := j.Spec.Value("data.columns." + column); got == "ignore" {
			t.Errorf("%s is ignored", column)
		}
		if warned := warningsOf(j, "looks like an ID"); warned != nil {
			t.Errorf("%s: warnings about %v", column, warned)
		}
	}
}

func TestWhichJobsMeasureNewValues(t *testing.T) {
	for override, want := range map[string]bool{
		"data.columns.p=ignore": true, "data.test={folds: 4, fold: 2}": true,
		"data.test.group=p": false, `data.test.group=""`: false, "data.test=t.csv": false,
	} {
		j, err := resolveTable(t, t.TempDir(), automaticTable, "p,a,y", scoresOf(40, 6, "P%d"), override)
		noError(t, err)
		if n := j.NewValues(t.Context()); (n != nil) != want {
			t.Errorf("with %s, the job measures %+v", override, n)
		}
	}

	j, err := resolveTable(t, t.TempDir(), automaticTable, "p,a,y", scoresOf(15, 20, "P%d"))
	noError(t, err)
	if n := j.NewValues(t.Context()); n == nil || !strings.Contains(n.Unmeasured, "too few") {
		t.Errorf("with 15 people, the job measures %+v", n)
	}
}

// testingNewValues returns the values of the column "p" in each split of the job's second training.
func testingNewValues(t *testing.T, j *prepare.Job, sample int64, fold int) map[shard.Split][]string {
	t.Helper()
	n := j.NewValues(t.Context())
	n.Sample = sample
	spec, err := j.TestingNewValues(n, fold, 5)
	noError(t, err)
	second, err := prepare.New(t.Context(), spec, j.Root)
	noError(t, err)
	if level := second.Spec.FeatureLevel(); level != 15 {
		t.Errorf("the job has the feature level %d, but older workers cannot split it", level)
	}
	return valuesBySplit(t, second, "p")
}

func TestSecondTrainingHoldsOutValuesOnlyForTesting(t *testing.T) {
	j, err := resolveTable(t, t.TempDir(), automaticTable, "p,a,y", scoresOf(50, 8, "P%d"))
	noError(t, err)

	var tested []string
	for fold := 1; fold <= 5; fold++ {
		values := testingNewValues(t, j, 0, fold)
		tested = append(tested, values[shard.Test]...)
		if n := countShared(values[shard.Test], slices.Concat(values[shard.Train], values[shard.Validation])); n > 0 || len(values[shard.Test]) != 80 {
			t.Errorf("fold %d has %d test rows, of which %d have a known value", fold, len(values[shard.Test]), n)
		}
		if n := countShared(values[shard.Validation], values[shard.Train]); n != 32 {
			t.Errorf("fold %d has %d validation rows with a known value, want all 32", fold, n)
		}
	}
	slices.Sort(tested)
	if n := len(slices.Compact(tested)); n != 50 {
		t.Errorf("the folds test %d values, want all 50", n)
	}
}

func TestSampleKeepsSmallGroupsWholeAndThinsLargeOnes(t *testing.T) {
	for people, wantPeople := range map[int]int{1000: 250, 40: 40} {
		j, err := resolveTable(t, t.TempDir(), automaticTable, "p,a,y", scoresOf(people, 4000/people, "P%d"))
		noError(t, err)
		values := testingNewValues(t, j, 1000, 1)
		all := slices.Concat(values[shard.Train], values[shard.Validation], values[shard.Test])
		if len(all) < 900 || len(all) > 1100 {
			t.Errorf("%d people: the sample has %d rows, want about 1000", people, len(all))
		}
		slices.Sort(all)
		if n := len(slices.Compact(all)); n != wantPeople {
			t.Errorf("%d people: the sample has %d of them, want %d", people, n, wantPeople)
		}
	}
}

func TestTrainingOnASampleIsShortButLongEnough(t *testing.T) {
	// The first training has about 500 steps in an epoch, and the sample has 45.
	for _, c := range []struct {
		length   []string
		min, max int
	}{
		{[]string{"epochs=2"}, 380, 480},
		{[]string{"epochs=20"}, 850, 950},
		{[]string{"steps=5000"}, 400, 550},
		{[]string{"steps=100"}, 100, 100},
	} {
		overrides := append(c.length, "global_batch=8", "lanes=1", "data.test.fraction=0.005", "data.validation.fraction=0.005")
		j, err := resolveTable(t, t.TempDir(), automaticTable, "p,a,y", scoresOf(1000, 4, "P%d"), overrides...)
		noError(t, err)
		spec, err := j.TestingNewValues(&prepare.NewValues{Column: "p", Sample: 500}, 1, 5)
		noError(t, err)
		second, err := prepare.New(t.Context(), spec, j.Root)
		noError(t, err)

		if steps, _ := second.Length(); steps < c.min || steps > c.max {
			t.Errorf("%s: the second training has %d steps, want %d to %d", c.length, steps, c.min, c.max)
		}
		if n := len(valuesBySplit(t, second, "p")[shard.Validation]); n < 30 {
			t.Errorf("%s: the sample has only %d validation rows", c.length, n)
		}
	}
}
