package sim

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The job that every simulation runs several times.
const (
	jobs    = 2
	records = 37
	batch   = 8
	epochs  = 3
	lanes   = 4
)

const jobFile = `
name: sim
seed: 7
data: {format: csv, train: train.csv, target: y}
model:
  - dense: 3
  - work: 0.1625 # 1.3 s for a step
  - dense: 1
loss: mse
optimizer: {adam: {lr: 0.01}}
epochs: 3
global_batch: 8
lanes: 4
checkpoint: {every: 4}
`

// writeData writes the job's records.
func writeData(t *testing.T, dir string) { writeTable(t, filepath.Join(dir, "train.csv"), records) }

func writeTable(t *testing.T, file string, rows int) {
	t.Helper()
	var b strings.Builder
	b.WriteString("a,b,y\n")
	for i := range rows {
		fmt.Fprintf(&b, "%d,%d,%d\n", i%5, i%7, i%5+2*(i%7))
	}
	if err := os.WriteFile(file, []byte(b.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}
