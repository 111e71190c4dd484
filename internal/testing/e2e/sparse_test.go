package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/audittest"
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
	needsE2E(t)
	denyFiles(t)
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
	c := newMixedCluster(t)
	const lazy = "optimizer={adamw: {lr: 0.01, clip_norm: 1, lazy: true}}"
	for _, override := range sample([]string{lazy, "gradients=int32", "gradients=int8"}, lazy) {
		t.Run(override, func(t *testing.T) { c.in(t).oneHash(file, override) })
	}
}

// TestResumeFromDefaultCheckpointOfLargeModel kills all processes of a job whose model is so large,
// and whose epochs so short, that it saves only every tenth epoch.
func TestResumeFromDefaultCheckpointOfLargeModel(t *testing.T) {
	needsE2E(t)
	const stepsPerEpoch, interval = 47, 10
	file := writeRecommender(t, `name: recommender
data: {format: csv, train: ratings.csv, target: rating, columns: {user: id, item: id}}
model: [{embedding: {dim: 256, tokens: 20000}}, flatten, {dense: 1}]
loss: mse
optimizer: {adam: {lr: 0.01, lazy: true}}
epochs: 45
global_batch: 64
lanes: 2
`)
	c := newCluster(t, 1, 1)
	id, audit := c.submit(file), c.auditFile("w1")
	c.until("an epoch after the first checkpoint", func() bool {
		saved, err := filepath.Glob(filepath.Join(c.dir, "w1", "checkpoints", "*", "*.safetensors"))
		return err == nil && len(saved) > 0 && audittest.Committed(t, audit) > (interval+1)*stepsPerEpoch
	})
	c.kill("w1")
	c.kill("c1")
	noError(t, os.Truncate(audit, 0))
	c.startCoordinator(1)
	c.startWorker("w1")
	got := c.finish(id).GetWeightsSha256()
	if done := 45*stepsPerEpoch - audittest.Committed(t, audit); done == 0 || done%(interval*stepsPerEpoch) != 0 {
		t.Errorf("the job continued at step %d, want a positive multiple of %d", done, interval*stepsPerEpoch)
	}
	if want := trainFile(t, file, nil).WeightsSHA256; got != want {
		t.Errorf("weights %s after the kill, but %s without", got, want)
	}
}
