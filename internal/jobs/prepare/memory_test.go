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

func TestWorkersOfAPlanEnlargeTheirPasses(t *testing.T) {
	root := t.TempDir()
	writeTable(t, root, "x,kind\n"+strings.Repeat("1,a\n2,b\n", 3200))
	const wide = "[{dense: 300000}, relu, {dense: 2}]" // A lane has 100 records, and 240 MB of activations.
	slow, fast := &job.Scale{Planned: 2, BitsPerSecond: 1e9}, &job.Scale{Planned: 2, BitsPerSecond: 10e9}
	for _, c := range []struct {
		name, set      string
		scale          *job.Scale
		lanes, threads int
		bytes          float64
		want           int
	}{
		{"enough threads and memory", "", slow, 32, 16, 64e9, 3200},
		{"few threads", "", slow, 32, 4, 64e9, 1100},
		{"half of the memory", "", slow, 32, 16, 6e9, 800},
		{"too little memory for the default", "", slow, 32, 16, 0.6e9, 100},
		{"unknown memory", "", slow, 32, 16, 0, 600},
		{"a fast link", "seed=0", fast, 32, 16, 64e9, 3200},
		{"a single worker", "", slow, 64, 16, 64e9, 300},
		{"no plan", "", nil, 32, 16, 64e9, 300},
		{"the user's limit", "workers.records=200", slow, 32, 16, 64e9, 200},
		{"fast arithmetic", "arithmetic=fast", slow, 32, 16, 64e9, 300},
	} {
		j, err := Outline(t.Context(), continuedJob(t, "x: number", wide, strings.Fields("global_batch=6400 lanes=64 "+c.set)...), root)
		if err != nil {
			t.Fatal(err)
		}
		j.Spec.Scale = c.scale
		if got := j.RowsOn(Worker{Lanes: c.lanes, Threads: c.threads, Memory: c.bytes}); got != c.want {
			t.Errorf("%s: %d rows, want %d", c.name, got, c.want)
		}
	}
}

// All workers on a machine see the same memory limit. Together they must stay within it, as they do with their default passes.
func TestEnlargedPassesOfSeveralWorkersFitOneMachine(t *testing.T) {
	root := t.TempDir()
	writeTable(t, root, "x,kind\n"+strings.Repeat("1,a\n2,b\n", 3200))
	j, err := Outline(t.Context(), continuedJob(t, "x: number", "[{dense: 300000}, relu, {dense: 2}]", "global_batch=6400", "lanes=64"), root)
	if err != nil {
		t.Fatal(err)
	}
	j.Spec.Scale = &job.Scale{Planned: 4, BitsPerSecond: 1e9}

	const workers, lanes, memory = 4, 16, 10e9
	need := func(others float64) float64 {
		rows := j.RowsOn(Worker{Lanes: lanes, Threads: 16, Memory: memory, Others: others})
		return workers * j.MemoryFor(rows, lanes)
	}
	if selfish, fair := need(0), need(memory-memory/workers); selfish <= memory || fair > memory {
		t.Errorf("the workers need %g bytes of %g, and %g if each ignores the others", fair, memory, selfish)
	}
}
