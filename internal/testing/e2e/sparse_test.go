package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/testing/audittest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// writeRecommender writes a job with 3,000 ratings, and returns the path of its file.
func writeRecommender(t *testing.T, text string) string {
	dir, table := t.TempDir(), []byte("user,item,rating\n")
	for i := range 3000 {
		table = fmt.Appendf(table, "%d,%d,%d\n", i%2000, i*i%2503, 1+i%5)
	}
	file := filepath.Join(dir, "job.yaml")
	noError(t, os.WriteFile(filepath.Join(dir, "ratings.csv"), table, 0o644))
	noError(t, os.WriteFile(file, []byte(text), 0o644))
	return file
}

// TestOneHashWithSparseGradients trains a recommender whose tables are large enough for sparse
// gradients. A neighbor verifies every second step.
func TestOneHashWithSparseGradients(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	file := writeRecommender(t, `name: recommender
data: {format: csv, train: ratings.csv, target: rating, columns: {user: id, item: id}}
model:
  - embedding: {dim: 96, column: 0, name: user}
  - embedding: {dim: 96, column: 1, from: input, name: item}
  - multiply: {from: [user, item]}
  - dense: 1
loss: mse
optimizer: {adamw: {lr: 0.01, clip_norm: 1}}
global_batch: 64
lanes: 4
workers: {verify: 0.5}
`)
	c := newMixedCluster(t, withoutFiles(t))
	const lazy = "optimizer={adamw: {lr: 0.01, clip_norm: 1, lazy: true}}"
	for i, override := range []string{"gradients=int8", "gradients=int32", lazy} {
		t.Run(override, func(t *testing.T) {
			if i > 0 {
				tier.From(t, tier.All)
			}
			c.in(t).oneHash(file, override)
		})
	}
}

// TestResumeFromDefaultCheckpointOfLargeModel kills all processes of a job whose model is so large,
// and whose epochs so short, that it saves by time.
func TestResumeFromDefaultCheckpointOfLargeModel(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	file := writeRecommender(t, `name: recommender
data: {format: csv, train: ratings.csv, target: rating, columns: {user: id, item: id}}
model: [{embedding: {dim: 256, tokens: 20000}}, flatten, {dense: 1}]
loss: mse
optimizer: {adam: {lr: 0.01, lazy: true}}
epochs: 1000000
global_batch: 64
lanes: 2
`)
	c := newCluster(t, 1, 1)
	c.submit(file)
	audit, home := c.auditFile("w1"), filepath.Join(c.dir, "w1", "checkpoints")
	newest := func() (saved []checkpoint.Entry) {
		if jobs, _ := checkpoint.Jobs(home); len(jobs) > 0 {
			saved, _ = checkpoint.List(home, jobs[0])
		}
		return saved
	}
	c.until("a checkpoint", func() bool { return len(newest()) > 0 })
	c.kill("w1")
	c.kill("c1")
	want := newest()[0].Cursor
	noError(t, os.Truncate(audit, 0))
	c.startCoordinator(1)
	c.startWorker("w1")
	c.until("a step", func() bool { return audittest.Committed(t, audit) > 0 })
	c.kill("w1")
	lines := audittest.Read(t, audit)
	first := lines[slices.IndexFunc(lines, func(l audittest.Line) bool { return l.Committed != nil })].Committed
	if 47*first.Epoch+first.Step != 47*want.Epoch+want.Step { // steps per epoch
		t.Errorf("the job continued at epoch %d step %d, want %s", first.Epoch, first.Step, want)
	}
}
