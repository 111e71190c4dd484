package dataset

import (
	"context"
	"errors"
	"fmt"
	"image/color"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/recordstore"
	"github.com/lockstep-ml/lockstep/internal/data/offload"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// sample is a dataset with its files.
type sample struct {
	spec Spec
	root string
}

// samples returns a dataset of each format, with about n records and a test set.
func samples(t *testing.T, n int) map[string]sample {
	var rows, lines, text strings.Builder
	rows.WriteString("x,first,second,photo,y\n")
	files := map[string][]byte{"images": idxFile(ramp(n*28), n, 4, 7), "labels": idxFile(labels(n, 4), n)}
	for i := range 40 {
		files[fmt.Sprintf("all/%d/%02d.png", i/20, i)] = pngOf(t, 2, 2, plain(color.NRGBA{uint8(i), 0, 0, 255}))
	}
	for i := range n {
		word := strings.Repeat(string(rune('a'+i%23)), 1+i%7)
		fmt.Fprintf(&rows, "%d,%s,b %[2]s,all/0/%02d.png,%d\n", i%101, word, i%20, i%13)
		fmt.Fprintf(&lines, `{"text": "%s c"}`+"\n", word)
		if i%3000 == 0 {
			lines.WriteString(twoTurns + "\n")
		}
		text.WriteString(word + " ")
	}
	files["t.csv"], files["t.jsonl"], files["t.txt"] = []byte(rows.String()), []byte(lines.String()), []byte(text.String())
	root := folder(t, files)
	model, err := filepath.Abs("testdata/letters")
	if err != nil {
		t.Fatal(err)
	}
	tokenizers := []any{map[string]any{"input": "text", "model": model, "size": 40, "length": 12}}
	ignored := map[string]any{"first": "ignore", "second": "ignore", "photo": "ignore"}
	all := map[string]sample{}
	for name, section := range map[string]map[string]any{
		"idx":    idxSection,
		"images": numberedSection(".", 0),
		"table":  {"format": "csv", "train": "t.csv", "target": "y", "columns": ignored},
		"series": {"format": "series", "train": "t.csv", "target": "y", "window": 3, "columns": ignored},
		"text":   {"format": "text", "train": "t.txt", "length": 8},
		"pairs and photos": {"format": "csv", "train": "t.csv", "target": "y", "tokenizers": tokenizers, "image": map[string]any{"size": 2},
			"columns": map[string]any{"first": "text", "second": "text", "photo": "image"},
			"inputs":  map[string]any{"text": []any{"first", "second"}, "photo": []any{"photo"}}},
		"documents":    {"format": "language", "train": "t.jsonl", "tokenizers": tokenizers},
		"running text": {"format": "language", "train": "t.txt", "tokenizers": tokenizers},
	} {
		all[name] = sample{decodeSpec(t, with(section, map[string]any{"test": map[string]any{"fraction": 0.1}})), root}
	}
	return all
}

// inspect returns what the sample is prepared to.
func (s sample) inspect(ctx context.Context, t *testing.T, d Decoding, adapt ...func(*shard.Manifest) error) prepared {
	t.Helper()
	s.spec.Decoding = d
	all, seen, err := Inspect(ctx, s.spec, s.root, adapt...)
	if err != nil {
		t.Error(err)
	}
	return prepared{all, seen, seen.Train.Sample(), *finding.PrefixOf(seen.Train), core.NotesOf(seen.Train).Targets}
}

// parsed reports whether the result was made from the files: the cache keeps only what users see.
func (p prepared) parsed() bool { return core.NotesOf(p.Summary.Train).Trained }

func (p prepared) diff(got prepared) string {
	return cmp.Diff(p, got, cmpopts.IgnoreUnexported(Part{}), cmpopts.EquateEmpty(),
		cmp.Comparer(func(a, b shard.Tokenizer) bool { return a.Loaded.Digest() == b.Loaded.Digest() && a.Length == b.Length }))
}

func planesOf(t *testing.T, s *Stream) (all []string) {
	if err := s.Each(t.Context(), func(r *Record) error { all = append(all, fmt.Sprint(core.DataOf(r).Planes)); return nil }); err != nil {
		t.Fatal(err)
	}
	return all
}

// The resolver computes class weights from these totals, so the cache would otherwise change the job.
func TestTheCacheKeepsTheWeightsOfRows(t *testing.T) {
	root := folder(t, map[string][]byte{"t.csv": []byte("x,w,y\n1,10,a\n2,20,a\n3,300,b\n")})
	section := map[string]any{"format": "csv", "train": "t.csv", "target": "y", "weight": "w", "columns": map[string]any{"y": "category"}}
	s, cached := sample{decodeSpec(t, section), root}, Decoding{Cache: t.TempDir()}

	for _, parses := range []bool{true, false} {
		p := s.inspect(t.Context(), t, cached)
		if p.parsed() != parses {
			t.Fatalf("the table was parsed: %t", p.parsed())
		}
		if diff := cmp.Diff([]float64{30, 300}, TotalsOf(p.Summary.Train, "").Classes); diff != "" {
			t.Errorf("parsed: %t; the weights of the classes differ (-want +got):\n%s", parses, diff)
		}
	}
}

func TestSecondJobParsesNothing(t *testing.T) {
	copies := samples(t, 1000)
	for name, s := range tier.SampleKeys(t, tier.CI, 3, samples(t, 1000)) {
		t.Run(name, func(t *testing.T) {
			cached := Decoding{Cache: t.TempDir()}
			want := s.inspect(t.Context(), t, Decoding{})
			first, second := s.inspect(t.Context(), t, cached), copies[name].inspect(t.Context(), t, cached)
			if diff := want.diff(first) + want.diff(second); diff != "" || !first.parsed() || second.parsed() {
				t.Fatalf("parsed: %v, then %v (-without cache +with cache):\n%s", first.parsed(), second.parsed(), diff)
			}
			for _, m := range []*shard.Manifest{second.Manifests.Train, second.Manifests.Test} {
				set, err := OpenShards(m, cached.dir())
				if err != nil {
					t.Fatal(err)
				}
				files, err := StreamSplit(s.spec, s.root, m)
				if err != nil {
					t.Fatal(err)
				}
				if diff := cmp.Diff(all(t, open(t, s.spec, s.root, m, "")), all(t, set)) + cmp.Diff(planesOf(t, files), planesOf(t, set.Stream())); diff != "" || set.Close() != nil {
					t.Errorf("%s set (-from files +from shards):\n%s", m.Split, diff)
				}
			}
		})
	}
}

func TestChangesAreNotFoundInTheCache(t *testing.T) {
	rewrite := func(file string) error {
		b, err := os.ReadFile(file)
		info, _ := os.Stat(file)
		b[len(b)-2] ^= 1
		return errors.Join(err, os.WriteFile(file, b, 0o600), os.Chtimes(file, info.ModTime(), info.ModTime()))
	}
	for name, change := range map[string]func(s *sample, shard string) error{
		"content":       func(s *sample, _ string) error { return rewrite(filepath.Join(s.root, "t.csv")) },
		"seed":          func(s *sample, _ string) error { s.spec.Test.Seed++; return nil },
		"option":        func(s *sample, _ string) error { s.spec.Options.(*CSV).Normalise = "none"; return nil },
		"evicted shard": func(_ *sample, shard string) error { return os.Remove(shard) },
	} {
		s, cached := samples(t, 300)["table"], Decoding{Cache: t.TempDir()}
		before := s.inspect(t.Context(), t, cached)
		if err := change(&s, cached.dir().ShardPath(before.Manifests.Test.Shards[0].SHA256)); err != nil {
			t.Fatal(err)
		}
		first, second := s.inspect(t.Context(), t, cached), s.inspect(t.Context(), t, cached)
		if diff := s.inspect(t.Context(), t, Decoding{}).diff(second); diff != "" || !first.parsed() || second.parsed() {
			t.Errorf("%s: parsed: %v, then %v (-without cache +with cache):\n%s", name, first.parsed(), second.parsed(), diff)
		}
	}
}

// A job finds its dataset without reading a shard. One with a flipped bit is made again when it is read, also in a read-only cache.
func TestDamagedShardsAreRebuiltWhenRead(t *testing.T) {
	s, cached := samples(t, 3000)["idx"], Decoding{Cache: t.TempDir()}
	s.spec.Preshuffle = PreshuffleAlways
	m := s.inspect(t.Context(), t, cached).Manifests.Train
	want := all(t, open(t, s.spec, s.root, m, ""))

	for _, mode := range []os.FileMode{0o700, 0o500} {
		path := cached.dir().ShardPath(m.Shards[1].SHA256)
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		content[len(content)/2] ^= 1
		if err := errors.Join(os.WriteFile(path, content, 0o600), os.Chmod(cached.Cache, mode)); err != nil {
			t.Fatal(err)
		}
		defer os.Chmod(cached.Cache, 0o700)

		if s.inspect(t.Context(), t, cached).parsed() {
			t.Error("the files were parsed before a shard was read")
		}
		if diff := cmp.Diff(want, all(t, open(t, s.spec, s.root, m, cached.Cache))); diff != "" {
			t.Errorf("mode %o (-want +got):\n%s", mode, diff)
		}
	}
}

func TestAdaptedFitsAreCachedApart(t *testing.T) {
	s, cached := samples(t, 300)["table"], Decoding{Cache: t.TempDir()}
	for i, shift := range []float64{1, 2, 1, 2} {
		calls := 0
		adapt := func(m *shard.Manifest) error {
			calls++
			m.Fit.Columns[0].Shift += shift
			return nil
		}
		got, want := s.inspect(t.Context(), t, cached, adapt), s.inspect(t.Context(), t, Decoding{}, adapt)
		if diff := want.diff(got); diff != "" || got.parsed() != (i < 2) || calls != 2 {
			t.Errorf("job %d: parsed: %v, %d calls for two jobs (-without cache +with cache):\n%s", i, got.parsed(), calls, diff)
		}
	}
}

func TestJobsShareACacheAtOnce(t *testing.T) {
	s, cached := samples(t, 3000)["idx"], Decoding{Cache: t.TempDir()}
	want := s.inspect(t.Context(), t, Decoding{})
	var jobs sync.WaitGroup
	for range 6 {
		jobs.Go(func() {
			if diff := want.diff(s.inspect(t.Context(), t, cached)); diff != "" {
				t.Errorf("(-without cache +with cache):\n%s", diff)
			}
			_ = datacache.Dir(cached.Cache).Trim(20<<10, time.Now(), nil) // on Windows, open files stay
		})
	}
	jobs.Wait()
}

// A manifest of a released coordinator has no stored shards. Open makes them, and again after damage.
func TestOpenStoresShards(t *testing.T) {
	s, cache := samples(t, 3000)["documents"], t.TempDir()
	m := s.inspect(t.Context(), t, Decoding{}).Manifests.Train
	want := all(t, open(t, s.spec, s.root, m, ""))
	for range 2 {
		for _, root := range []string{s.root, "nowhere"} {
			if diff := cmp.Diff(want, all(t, open(t, s.spec, root, m, cache))); diff != "" {
				t.Errorf("root %s (-want +got):\n%s", root, diff)
			}
		}
		if err := os.WriteFile(datacache.Dir(cache).ShardPath(m.Shards[1].SHA256), []byte("damaged"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := datacache.Dir(cache).Trim(0, time.Now(), recordstore.Names(open(t, s.spec, s.root, m, cache).m)); err != nil {
		t.Error(err)
	}
	open(t, s.spec, "nowhere", m, cache)
}

// fakePool runs tasks as another machine would. Every third one fails, or returns nonsense.
type fakePool struct {
	runner offload.Runner
	tasks  atomic.Int64
}

func (*fakePool) Size() int { return 3 }

func (*fakePool) Forget() {}

func (p *fakePool) Run(ctx context.Context, task offload.Task) ([]byte, error) {
	switch p.tasks.Add(1) % 6 {
	case 2:
		return nil, errors.New("the worker is lost")
	case 5:
		return []byte("nonsense"), nil
	}
	result, err := p.runner.Run(ctx, offload.Task{Setup: slices.Clone(task.Setup), Input: slices.Clone(task.Input)})
	if err != nil && ctx.Err() == nil {
		panic(err)
	}
	return result, err
}

func TestResultDoesNotDependOnWhoEncodes(t *testing.T) {
	for name, records := range map[string]int{"pairs and photos": 1600, "documents": 12000} { // some 40 batches
		s, pool := samples(t, records)[name], &fakePool{}
		want := s.inspect(t.Context(), t, Decoding{Threads: 1})
		diff := want.diff(s.inspect(t.Context(), t, Decoding{Threads: 5})) + want.diff(s.inspect(offload.With(t.Context(), pool), t, Decoding{Threads: 1}))
		if diff != "" || pool.tasks.Load() == 0 {
			t.Errorf("%s: %d remote tasks (-one thread +others):\n%s", name, pool.tasks.Load(), diff)
		}
	}
}

func TestShardsOfALongPreparationStayInUse(t *testing.T) {
	root := writeTree(t, map[string]string{"train.csv": "x,y\n1,2\n3,4\n", "test.csv": "x,y\n5,6\n"})
	spec := decodeSpec(t, map[string]any{"format": "csv", "train": "train.csv", "test": "test.csv", "target": "y"})
	spec.Decoding.Cache = t.TempDir()

	var aged []string
	ctx := progress.With(t.Context(), func(doing string, _, _ int64) {
		if doing != "reading test.csv" {
			return
		}
		aged, _ = filepath.Glob(spec.Decoding.dir().ShardPath("*"))
		for _, path := range aged {
			if err := os.Chtimes(path, time.Time{}, time.Now().Add(-24*time.Hour)); err != nil {
				t.Error(err)
			}
		}
	})
	_, err := BuildAll(ctx, spec, root)
	if unused := spec.Decoding.dir().UnusedSince(time.Now()); err != nil || len(aged) == 0 || len(unused) > 0 {
		t.Errorf("%d of %d shards may be evicted: %v", len(unused), len(aged), err)
	}
}
