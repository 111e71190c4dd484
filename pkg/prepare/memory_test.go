package prepare

import (
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/job"
)

func TestLanesAtOnce(t *testing.T) {
	root := t.TempDir()
	writeTable(t, root, "x,kind\n"+strings.Repeat("1,a\n2,b\n", 400))
	const small, wide = "[{dense: 4}, {dense: 2}]", "[{dense: 300000}, relu, {dense: 2}]" // 2.4 MB per record
	for _, c := range []struct {
		model, set  string
		rows, short int // with enough memory, and with 500 MB
		advice      string
	}{
		{small, "", 800, 800, "more lanes"},
		{wide, "", 300, 100, "more lanes"},
		{wide, "workers.records=700", 700, 100, "more lanes"},
		{wide, "arithmetic=fast", 300, 300, "workers.records"},
		{"[{dense: 300000}, batch_norm, {dense: 2}]", "", 800, 800, "batch_norm over the batch needs all lanes"},
		{"[{dense: 200000}, {batch_norm: {over: lane}}, {dense: 2}]", "", 300, 100, "more lanes"},
	} {
		spec := continuedJob(t, "x: number", c.model, strings.Fields("global_batch=800 lanes=8 "+c.set)...)
		j, err := Outline(t.Context(), spec, root)
		if err != nil {
			t.Fatal(err)
		}
		if rows, short := j.Rows(8), j.RowsWithin(8, 500e6); rows != c.rows || short != c.short || !strings.Contains(j.MemoryAdvice(), c.advice) {
			t.Errorf("%+v: %d rows, %d in 500 MB, advice %q", c, rows, short, j.MemoryAdvice())
		}
		if j.Rows(2) != 200 || j.MinMemory(8) != j.MemoryFor(j.RowsWithin(8, 1), 8) {
			t.Errorf("%+v: %d rows for two lanes, at least %v bytes", c, j.Rows(2), j.MinMemory(8))
		}
	}
}

// Workers that share a planned job take larger groups if they have the memory, because only the last one overlaps with the all-reduce.
func TestLanesAtOnceInAPlan(t *testing.T) {
	root := t.TempDir()
	writeTable(t, root, "x,kind\n"+strings.Repeat("1,a\n2,b\n", 400))
	for arithmetic, want := range map[string]int{"exact": 400, "fast": 300} {
		j, err := Outline(t.Context(), continuedJob(t, "x: number", "[{dense: 300000}, relu, {dense: 2}]", "global_batch=800", "lanes=8", "arithmetic="+arithmetic), root)
		if err != nil {
			t.Fatal(err)
		}
		least := j.MinMemory(4)
		j.Spec.Scale = &job.Scale{Planned: 2}
		if j.Rows(4) != want || j.Rows(8) != 300 || j.MinMemory(4) != least {
			t.Errorf("%s: %d rows of half the lanes, %d of all; at least %v bytes instead of %v", arithmetic, j.Rows(4), j.Rows(8), j.MinMemory(4), least)
		}
	}
}
