package sim

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// The job that every simulation runs several times.
const (
	jobs    = 2
	records = 37
	batch   = 8
	epochs  = 3
	lanes   = 4
	units   = 3
)

const jobFile = `
name: sim
seed: 7
data: {format: csv, train: train.csv, target: y}
model:
  - dense: 3
  - pause
  - dense: 1
loss: mse
optimizer: {adam: {lr: 0.01}}
epochs: 3
global_batch: 8
lanes: 4
checkpoint: {every: 4}
`

// pauseLayer passes everything unchanged, and takes some time for it: in a simulation,
// arithmetic takes none.
type pauseLayer struct{ on *machine }

// stepTime is how long the layer takes for the records of a whole step.
const stepTime = 1300 * time.Millisecond

func kinds(on *machine) nn.Kinds {
	return nn.Kinds{Layers: []nn.LayerKind{{
		Entry: nn.Entry{Name: "pause", Class: "activation", Summary: "takes time"},
		Fit:   func(s *nn.Site) nn.Fitted { return nn.Fitted{Layer: pauseLayer{on}, Out: s.In[0].Shape} },
	}}}
}

func (l pauseLayer) Forward(p *nn.Pass) {
	time.Sleep(stepTime * time.Duration(len(p.Y())) / (batch * units))
	copy(p.Y(), p.X(0))
	if bits := l.on.nan.Load(); bits != 0 && len(p.Y()) > 0 {
		p.Y()[0] = math.Float32frombits(bits)
	}
	if l.on.wrong.Load() != 0 && len(p.Y()) > 0 {
		p.Y()[0] += float32(l.on.wrong.Add(1)) / 64
	}
}

func (pauseLayer) Backward(p *nn.Pass) { copy(p.DX(0), p.DY()) }

// writeData writes the job's records.
func writeData(t *testing.T, dir string) {
	t.Helper()
	var b strings.Builder
	b.WriteString("a,b,y\n")
	for i := range records {
		fmt.Fprintf(&b, "%d,%d,%d\n", i%5, i%7, i%5+2*(i%7))
	}
	if err := os.WriteFile(filepath.Join(dir, "train.csv"), []byte(b.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}
