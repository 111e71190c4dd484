package prepare

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// longTable writes a table of several blocks and returns its path. row formats a time, a town and three numbers.
func longTable(t *testing.T, name, header, row, town string) string {
	t.Helper()
	text := bytes.NewBufferString(header)
	for i := range 12_000 {
		fmt.Fprintf(text, row, i, fmt.Sprint(town, i%3), float64(i*7919%1000)/8, i*31%17, float64(i*i%977)/4)
	}
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, text.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

const csvHeader, csvRow = "t,town,a,b,y\n", "%d,%s,%.2f,%d,%.2f\n"

// digestsOf resolves an automatic job for a table, and returns the digests of its manifests.
func digestsOf(ctx context.Context, t *testing.T, path, cache string, overrides ...string) (digests string) {
	t.Helper()
	text := fmt.Sprintf("name: auto\nmodel: auto\ndata: {train: %s, target: y}\n", filepath.Base(path))
	spec, err := job.Reader{Decoding: dataset.Decoding{Cache: cache}}.Decode("job.yaml", []byte(text), overrides)
	if err != nil {
		t.Fatal(err)
	}
	j, err := Resolve(ctx, spec, filepath.Dir(path))
	if err != nil {
		t.Fatal(err)
	}
	for _, split := range j.Splits() {
		digests += split.Manifest.Digest()
	}
	return digests
}

// onPass calls f when a pass over the rows of a table begins. Only a pass over cached rows knows their number.
func onPass(ctx context.Context, f func(doing string, cached bool)) context.Context {
	var mu sync.Mutex
	return progress.With(ctx, func(doing string, done, total int64) {
		mu.Lock()
		defer mu.Unlock()
		if verb, _, ok := strings.Cut(doing, " the rows of "); ok && done == 0 {
			f(verb, total > 0)
		}
	})
}

// After the first pass the file is replaced by zeros, so a further read would fail the job or change its records.
func TestAPreparationReadsATableOnce(t *testing.T) {
	for name, c := range tier.SampleKeys(t, tier.CI, 4, map[string]struct {
		path string
		set  []string
	}{
		"csv":          {path: longTable(t, "t.csv", csvHeader, csvRow, "town")},
		"windows-1252": {path: longTable(t, "t.csv", csvHeader, csvRow, "K\xf6ln")},
		"json":         {path: longTable(t, "t.jsonl", "", `{"t":%d,"town":%q,"a":%v,"b":%d,"y":%v}`+"\n", "town")},
		"series":       {longTable(t, "t.csv", csvHeader, csvRow, "town"), []string{"data.format=series", "data.time=t", "data.window=4"}},
	}) {
		t.Run(name, func(t *testing.T) {
			want := digestsOf(t.Context(), t, c.path, "", c.set...)
			var passes []string
			ctx := onPass(t.Context(), func(doing string, _ bool) {
				if passes = append(passes, doing); len(passes) == 2 {
					overwrite(t, c.path)
				}
			})
			if got := digestsOf(ctx, t, c.path, "", c.set...); got != want {
				t.Error("the manifests differ")
			}
			for _, phase := range []string{"profiling", "fitting", "encoding"} {
				if !strings.Contains(fmt.Sprint(passes), phase) {
					t.Errorf("%s reports no progress; the passes are %v", phase, passes)
				}
			}
		})
	}
}

// overwrite fills a file with zeros, and keeps its size and modification time.
func overwrite(t *testing.T, path string) {
	info, err := os.Stat(path)
	if err == nil {
		err = os.WriteFile(path, make([]byte, info.Size()), 0o644)
	}
	if err == nil {
		err = os.Chtimes(path, info.ModTime(), info.ModTime())
	}
	if err != nil {
		t.Error(err)
	}
}

func TestOtherJobsReuseAParsedTable(t *testing.T) {
	tier.From(t, tier.CI)
	path, cache := longTable(t, "t.csv", csvHeader, csvRow, "town"), t.TempDir()
	parses := 0
	ctx := onPass(t.Context(), func(_ string, cached bool) {
		if !cached {
			parses++
		}
	})
	for _, set := range [][]string{nil, {"data.target=town"}, {"data.test={folds: 3, fold: 2}"}, {"data.normalise=robust", "data.columns={b: category}"}} {
		if digestsOf(ctx, t, path, cache, set...) != digestsOf(t.Context(), t, path, "", set...) {
			t.Errorf("%v: the cache changes the manifests", set)
		}
		if parses != 1 {
			t.Fatalf("%v: the table was parsed %d times so far", set, parses)
		}
	}
}

func TestTablesDoNotDependOnTheCores(t *testing.T) {
	path := longTable(t, "t.csv", csvHeader, csvRow, "town")
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	one := digestsOf(t.Context(), t, path, "")
	if runtime.GOMAXPROCS(7); digestsOf(t.Context(), t, path, "") != one {
		t.Error("seven cores make other manifests than one")
	}
}
