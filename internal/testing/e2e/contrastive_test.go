package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

const contrastiveJob = `name: pairs
data:
  {format: csv, train: pairs.csv, validation: pairs.csv, test: pairs.csv, columns: {a: text, b: text, c: text}, inputs: {anchor: a, positive: b, negative: c}}
model: [{embedding: 8}, {dropout: 0.1}, sequence_pool, {dense: 4}]
loss: contrastive
metrics: [retrieval_accuracy]
optimizer: adam
global_batch: 6
lanes: 3
workers: {verify: 0.5}
`

// The last batch of an epoch and of an evaluation has one record, so some workers have none.
func TestOneHashWithNegativesFromAllWorkers(t *testing.T) {
	needsE2E(t)
	t.Parallel()
	dir, table := t.TempDir(), "a,b,c\n"
	for i := range 61 {
		table += fmt.Sprintf("w%d w%d,w%d w%d w%d,w%d\n", i%7, i%5, i%5, i%3, i%7, i%11)
	}
	job := filepath.Join(dir, "job.yaml")
	noError(t, os.WriteFile(job, []byte(contrastiveJob), 0o600))
	noError(t, os.WriteFile(filepath.Join(dir, "pairs.csv"), []byte(table), 0o600))
	newMixedCluster(t, withoutFiles(t)).oneHash(job)
}
