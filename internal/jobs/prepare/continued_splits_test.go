package prepare_test

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

const continuedTable = "name: job\ndata: {train: t.csv}\nmodel: first.safetensors\n"

// visitsOf returns five rows for each of 60 patients, for the header "id,dose,a,b,y".
func visitsOf(seed uint64) []string {
	patients := measurements(seed, 60)
	return generate(300, func(i int, random *rand.Rand) string {
		return fmt.Sprintf("%d,%.5f,%s", 1000*int(seed)+i%60, random.Float64()+float64(seed)/100, patients[i%60])
	})
}

// wantUntrained checks that none of a job's test rows has a value in column "a" that an earlier job was trained on.
func wantUntrained(t *testing.T, j *prepare.Job, trained []string) {
	t.Helper()
	if n := countShared(valuesBySplit(t, j, "a")[shard.Test], trained); n > 0 {
		t.Errorf("the start model was trained on %d test rows", n)
	}
}

// wantStable checks that resolving a resolved job again does not change it.
func wantStable(t *testing.T, j *prepare.Job) {
	t.Helper()
	text := j.Spec.Text()
	spec, err := job.Decode("job.yaml", text, nil)
	noError(t, err)
	again, err := prepare.Resolve(t.Context(), spec, j.Root)
	noError(t, err)
	if got := again.Spec.Text(); string(got) != string(text) {
		t.Errorf("resolving again changes the job from\n%s\nto\n%s", text, got)
	}
}

// The job file does not state the first job's rule for related rows. Release 0.12 chose groups by default too.
func TestJobFileContinuesItsOwnModel(t *testing.T) {
	const ownSplit = "data.test={fraction: 0.25}"
	for header, rows := range map[string][]string{
		"a,b,y":         slices.Repeat(measurements(1, 100), 3),
		"id,dose,a,b,y": visitsOf(1),
	} {
		root := t.TempDir()
		overrides := []string{ownSplit}
		if strings.HasPrefix(header, "id,") {
			overrides = append(overrides, "data.test.group=id")
		}
		first, err := resolveTable(t, root, automaticTable, header, rows, overrides...)
		noError(t, err)
		wantStable(t, first)
		trainTo(t, first, 1, "first.safetensors")

		second, err := resolveTable(t, root, automaticTable, header, rows, ownSplit, fromFirst)
		noError(t, err)
		wantUntrained(t, second, valuesBySplit(t, first, "a")[shard.Train])
		wantStable(t, second)
	}
}

func TestCorrectedTrainingRowIsAccepted(t *testing.T) {
	root, rows := t.TempDir(), measurements(1, 200)
	first, err := resolveTable(t, root, automaticTable, "a,b,y", rows)
	noError(t, err)
	trainTo(t, first, 1, "first.safetensors")
	trained := valuesBySplit(t, first, "a")[shard.Train]

	i := slices.IndexFunc(rows, func(row string) bool { return strings.HasPrefix(row, trained[0]+",") })
	cells := strings.Split(rows[i], ",")
	rows[i] = cells[0] + ",0.5," + cells[2]
	second, err := resolveTable(t, root, continuedTable, "a,b,y", rows)
	noError(t, err)
	wantUntrained(t, second, trained)
}

// The second table has too few copies for a rule, and the third has many.
func TestLaterCopiesDoNotMoveAppendedRows(t *testing.T) {
	root, rows := t.TempDir(), measurements(1, 200)
	first, err := resolveTable(t, root, automaticTable, "a,b,y", rows)
	noError(t, err)
	trainTo(t, first, 1, "first.safetensors")

	rows = slices.Concat(rows, rows[:1], measurements(2, 100))
	second, err := resolveTable(t, root, continuedTable, "a,b,y", rows)
	noError(t, err)
	wantStable(t, second)
	trainTo(t, second, 1, "second.safetensors")
	tested := valuesBySplit(t, second, "a")[shard.Test]

	rows = slices.Concat(rows, slices.Repeat(measurements(3, 40), 2))
	third, err := resolveTable(t, root, continuedTable, "a,b,y", rows, "model=second.safetensors")
	noError(t, err)
	if got := valuesBySplit(t, third, "a")[shard.Test][:len(tested)]; !slices.Equal(got, tested) {
		t.Errorf("the old test rows %v have become %v", tested, got)
	}
}

func TestContinuedModelKeepsReadingItsID(t *testing.T) {
	const explicit = "resolved: true\nname: job\ndata: {format: csv, train: t.csv, target: y, columns: {y: category}, test: {fraction: 0.2}}\n" +
		"model: [{dense: 2}]\nloss: cross_entropy\noptimizer: adam\nglobal_batch: 16\nepochs: 1\n"
	root := t.TempDir()
	first, err := resolveTable(t, root, explicit, "id,dose,a,b,y", visitsOf(1))
	noError(t, err)
	trainTo(t, first, 1, "first.safetensors")

	second, err := resolveTable(t, root, continuedTable, "id,dose,a,b,y", visitsOf(2), "data.test={fraction: 0.2, group: id}")
	noError(t, err)
	if group := second.Spec.Data.Test.Group; group != "id" {
		t.Errorf("the job groups its rows by %q", group)
	}
	wantStable(t, second)
}

func TestContinuedModelAndSplitColumn(t *testing.T) {
	root, rows := t.TempDir(), measurements(1, 200)
	marked := generate(len(rows), func(i int, _ *rand.Rand) string { return []string{"train,", "train,", "test,"}[i%3] + rows[i] })

	// A model that has disregarded the column cannot obey it now. The error must recommend a setting that works.
	first, err := resolveTable(t, root, automaticTable, "split,a,b,y", marked, "data.test={fraction: 0.3, stratify: true}")
	noError(t, err)
	trainTo(t, first, 1, "first.safetensors")
	_, err = resolveTable(t, root, continuedTable, "split,a,b,y", marked)
	advice := regexp.MustCompile(`--set '(data.test=\{.*?\})'`).FindStringSubmatch(fmt.Sprint(err))
	if advice == nil {
		t.Fatalf("got %v, want a refusal that recommends the old split", err)
	}
	second, err := resolveTable(t, root, continuedTable, "split,a,b,y", marked, advice[1])
	noError(t, err)
	wantUntrained(t, second, valuesBySplit(t, first, "a")[shard.Train])

	// A model that has obeyed the column gets a stratified split of a table whose column marks nothing.
	first, err = resolveTable(t, root, automaticTable, "split,a,b,y", marked)
	noError(t, err)
	wantStable(t, first)
	trainTo(t, first, 1, "first.safetensors")
	fresh := measurements(2, 200)
	second, err = resolveTable(t, root, continuedTable, "split,a,b,y", generate(len(fresh), func(i int, _ *rand.Rand) string { return "train," + fresh[i] }))
	noError(t, err)
	if !second.Spec.Data.Test.Stratify {
		t.Error("the new split is not stratified")
	}
}
