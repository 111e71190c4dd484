package resolve_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// sizedJobs are jobs on the data of newRoot.
func sizedJobs() map[string]string {
	return map[string]string{
		"chats":  "data: {train: many.jsonl}\nmodel: llama\n",
		"texts":  "data: {format: csv, train: texts.csv, target: category, columns: {text: text, category: category}}\nmodel: bert\n",
		"pairs":  "data: {format: csv, train: pairs-train.csv, columns: {question: text, similar: text}}\nmodel: bert\n",
		"images": "data: {format: images, train: photos}\nmodel: resnet\n",
	}
}

// resolver returns a function that gives a job its defaults as if it had any number of records,
// whose texts have a mean number of tokens.
func resolver(t *testing.T, root, kind, set string) func(records, tokens int64) *job.Spec {
	t.Helper()
	spec, err := job.Decode("job.yaml", []byte("name: sized\n"+sizedJobs()[kind]), strings.Fields(set))
	if err == nil {
		spec, err = resolve.Pin(t.Context(), spec, root, resolve.Downloads{})
	}
	if err != nil {
		t.Fatal(err)
	}
	data, _, err := dataset.Inspect(t.Context(), spec.Data, root, func(*shard.Manifest) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	return func(records, tokens int64) *job.Spec {
		m := data.Train
		m.Records, m.Shards = records, []shard.Shard{{Records: records, SHA256: m.Shards[0].SHA256}}
		for i := range m.Planes {
			if m.Planes[i].Variable {
				m.Planes[i].Total = records * tokens
			}
		}
		resolved, err := resolve.Size(t.Context(), spec, data)
		if err != nil {
			t.Fatalf("%s with %d records and %s: %v", kind, records, set, err)
		}
		return resolved
	}
}

func describeSize(s *job.Spec) string {
	length := fmt.Sprint(s.Epochs, " epochs")
	if s.Steps > 0 {
		length = fmt.Sprint(s.Steps, " steps")
	}
	return fmt.Sprintf("%d in %d lanes, lr %v, %s", s.GlobalBatch, s.Lanes, s.Net.Optimizer.Fields["lr"], length)
}

func TestSizeOfPretrainedJobs(t *testing.T) {
	root := newRoot(t)
	for _, c := range []struct {
		kind            string
		records, tokens int64
		set, want       string
	}{
		{"chats", 5, 300, "", "8 in 8 lanes, lr 0.0005, 10 epochs"},
		{"chats", 900, 300, "", "8 in 8 lanes, lr 0.0005, 3 epochs"},
		{"chats", 2500, 300, "", "32 in 32 lanes, lr 0.001, 3 epochs"},
		{"chats", 10_000, 300, "", "128 in 128 lanes, lr 0.001, 3 epochs"},
		{"chats", 10_001, 300, "", "128 in 128 lanes, lr 0.001, 3 epochs"},
		{"chats", 20_000, 300, "", "128 in 128 lanes, lr 0.001, 236 steps"},
		{"chats", 1e6, 300, "", "128 in 128 lanes, lr 0.001, 1 epochs"},
		{"chats", 1e6, 300, "lanes=512", "512 in 512 lanes, lr 0.001, 1 epochs"},
		{"chats", 900, 300, "lanes=32", "32 in 32 lanes, lr 0.001, 6 epochs"},
		{"chats", 10_000, 300, "epochs=1", "32 in 32 lanes, lr 0.001, 1 epochs"},
		{"chats", 1e6, 300, "lanes=4", "8 in 4 lanes, lr 0.0005, 1 epochs"},
		{"chats", 1e6, 300, "gradients=int8", "16 in 16 lanes, lr 0.00071, 1 epochs"},
		{"chats", 1e6, 300, "local_steps=10", "32 in 32 lanes, lr 0.001, 1 epochs"},
		{"chats", 1e6, 300, "global_batch=64", "64 in 64 lanes, lr 0.001, 1 epochs"},
		{"chats", 900, 300, "lanes=32 global_batch=96 epochs=2 optimizer.adamw.lr=0.1", "96 in 32 lanes, lr 0.1, 2 epochs"},
		{"texts", 10_000, 14, "", "32 in 4 lanes, lr 0.0005, 5 epochs"},
		{"texts", 10_000, 14, "lanes=16", "64 in 16 lanes, lr 0.00071, 8 epochs"},
		{"texts", 10_000, 14, "lanes=64", "128 in 64 lanes, lr 0.001, 10 epochs"},
		{"texts", 1000, 300, "", "32 in 4 lanes, lr 0.0005, 8 epochs"},
		{"texts", 20_000, 300, "", "64 in 32 lanes, lr 0.00071, 5 epochs"},
		{"texts", 120_000, 50, "", "128 in 16 lanes, lr 0.001, 2 epochs"},
		{"texts", 1e6, 14, "", "256 in 32 lanes, lr 0.001, 2 epochs"},
		{"texts", 1e6, 14, "local_steps=10", "64 in 8 lanes, lr 0.00071, 2 epochs"},
		{"texts", 1000, 14, "global_batch=256", "256 in 32 lanes, lr 0.0005, 20 epochs"},
		{"pairs", 1e6, 14, "", "64 in 8 lanes, lr 0.0001, 1 epochs"},
		{"pairs", 1e6, 64, "", "64 in 32 lanes, lr 0.0001, 1 epochs"},
		{"images", 3000, 0, "", "32 in 4 lanes, lr 0.005, 20 epochs"},
		{"images", 50_000, 0, "", "192 in 96 lanes, lr 0.01, 20 epochs"},
		{"images", 1e6, 0, "model.mode=full", "32 in 8 lanes, lr 0.0003, 5 epochs"},
	} {
		if got := describeSize(resolver(t, root, c.kind, c.set)(c.records, c.tokens)); got != c.want {
			t.Errorf("%d %s of %d tokens, %s: %s, want %s", c.records, c.kind, c.tokens, c.set, got, c.want)
		}
	}
}

// A tenth more records never gets fewer lanes, and changes batch and lanes by at most a factor of
// two. The records that training uses hardly fall, except in small jobs, which add whole epochs to
// reach a number of steps.
func TestDefaultsHaveNoCliffs(t *testing.T) {
	root := newRoot(t)
	for kind := range tier.SampleKeys(t, tier.CI, 3, sizedJobs()) {
		sized := resolver(t, root, kind, "")
		var last *job.Spec
		var lastUsed float64
		for records := int64(500); records < 150_000; records += records / 10 {
			s := sized(records, 100)
			perEpoch := (int(records) + s.GlobalBatch - 1) / s.GlobalBatch
			steps, _ := s.Length(perEpoch)
			used := float64(steps) / float64(perEpoch) * float64(records)
			if last != nil && (s.Lanes < last.Lanes || s.Lanes > 2*last.Lanes || s.GlobalBatch > last.GlobalBatch*3/2 || records > 3500 && used < 0.98*lastUsed) {
				t.Errorf("%d %s: %s after %s", records, kind, describeSize(s), describeSize(last))
			}
			last, lastUsed = s, used
		}
	}
}

// The default for lanes never makes a job's limits for workers an error.
func TestDefaultLanesSuitTheWorkers(t *testing.T) {
	root := newRoot(t)
	for _, set := range []string{"global_batch=32 workers.max=32", "global_batch=32 workers.min=32", "workers.records=1", "gradients=int8 workers.max=32"} {
		s := resolver(t, root, "chats", set)(100, 10)
		if w := s.Workers; w.Min > s.Lanes || w.Max > s.Lanes || w.Records > 0 && w.Records*s.Lanes < s.GlobalBatch {
			t.Errorf("%s: %d lanes for %+v", set, s.Lanes, w)
		}
	}
}
