package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// TestOneHashWithSparseGradients trains a recommender whose tables are large enough for sparse
// gradients. A neighbor verifies every second step.
func TestOneHashWithSparseGradients(t *testing.T) {
	needsE2E(t)
	denyFiles(t)
	dir, table := t.TempDir(), []byte("user,item,rating\n")
	for i := range 3000 {
		table = fmt.Appendf(table, "%d,%d,%d\n", i%2000, i*i%2503, 1+i%5)
	}
	const text = `name: recommender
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
`
	file := filepath.Join(dir, "job.yaml")
	noError(t, os.WriteFile(filepath.Join(dir, "ratings.csv"), table, 0o644))
	noError(t, os.WriteFile(file, []byte(text), 0o644))
	c := newMixedCluster(t)
	const lazy = "optimizer={adamw: {lr: 0.01, clip_norm: 1, lazy: true}}"
	for _, override := range sample([]string{lazy, "gradients=int32", "gradients=int8"}, lazy) {
		t.Run(override, func(t *testing.T) { c.in(t).oneHash(file, override) })
	}
}
