package prepare_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

func TestMissingInputOfStartModelIsReportedOnce(t *testing.T) {
	for name, value := range map[string]func(i int) string{
		"number":   func(i int) string { return fmt.Sprint(float64(i*i%97) / 10) },
		"category": func(i int) string { return fmt.Sprint("town", i%3) },
		"text": func(i int) string {
			return fmt.Sprintf("the %s parcel came on day %d", []string{"red", "big", "old", "wet"}[i%4], i)
		},
	} {
		root, rows := t.TempDir(), measurements(1, 200)
		for i := range rows {
			rows[i] += "," + value(i)
		}
		first, err := resolveTable(t, root, automaticTable, "a,b,y,c", rows, "data.columns.c="+name)
		noError(t, err)
		trainTo(t, first, 1, "first.safetensors")

		_, err = resolveTable(t, root, continuedTable, "a,b,y", measurements(2, 200))
		_, autoErr := resolveTable(t, root, automaticTable, "a,b,y", measurements(2, 200), fromFirst)
		for _, err := range []error{err, autoErr} {
			if n := strings.Count(fmt.Sprint(err), `has no column "c"`); n != 1 {
				t.Errorf("%s: the column is reported %d times: %v", name, n, err)
			}
			if !strings.Contains(fmt.Sprint(err), "first.safetensors reads this column") {
				t.Errorf("%s: the error has no remedy: %v", name, err)
			}
		}
	}
}

func TestOnlyUsefulIgnoredColumnsAreReported(t *testing.T) {
	// Column "noise" has rare values that say nothing about the target. Column "shift" is constant at first.
	table := func(seed uint64, shifts int) []string {
		rows := measurements(seed, 600)
		return generate(len(rows), func(i int, random *rand.Rand) string {
			return fmt.Sprintf("%s,%c%c,%d", rows[i], 'a'+random.IntN(5), 'a'+random.IntN(6), random.IntN(shifts))
		})
	}
	const header = "a,b,y,noise,shift"
	root := t.TempDir()
	first, err := resolveTable(t, root, automaticTable, header, table(1, 1))
	noError(t, err)
	if kind := first.Spec.Value("data.columns.noise"); kind != "ignore" {
		t.Fatalf("the first job reads the noise as %v", kind)
	}
	trainTo(t, first, 1, "first.safetensors")

	second, err := resolveTable(t, root, continuedTable, header, table(2, 3))
	noError(t, err)
	if warningsOf(second, "noise") != nil {
		t.Errorf("the noise is reported: %v", second.Warnings())
	}
	if warningsOf(second, "shift") == nil {
		t.Errorf("the column that now varies is not reported: %v", second.Warnings())
	}
}
