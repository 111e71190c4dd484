package exec

import (
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/graph"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/record"
)

// sampleUse separates the random numbers of Sample from those of recipes.
const sampleUse = 1 << 15

// Sample is that of nn.Executor.
func (e *Executor) Sample(seed uint64, first, rows int) ([]float32, error) {
	size := e.Plan.Latent()
	z := make([]float32, max(rows, 0)*size)
	for i := range rows {
		e.Eng.Normal(z[i*size:][:size], 0, 1, philox.New(seed, philox.Noise+sampleUse, 0, 0, first+i), 0)
	}
	return e.Decode(z, rows)
}

// Decode is that of nn.Executor.
func (e *Executor) Decode(z []float32, rows int) ([]float32, error) {
	v := e.Plan.LatentValue()
	if v < 0 {
		return nil, fmt.Errorf("nn: the model cannot generate records: it is neither a GAN nor a variational autoencoder")
	}
	if rows < 0 || rows > e.Mem.maxRows || len(z) != rows*e.Plan.Latent() {
		return nil, fmt.Errorf("nn: cannot generate %d records from %d numbers; at most %d records, from %d numbers each", rows, len(z), e.Mem.maxRows, e.Plan.Latent())
	}
	e.Part.whole(rows)
	if v == e.Plan.Nets[0].InputValue {
		e.Mem.Acts[v] = z
	} else {
		copy(e.Activation(v, &e.Part.Batch), z)
	}
	return e.infer(e.Plan.Values[v].Node+1, nil)
}

// Reconstruct is that of nn.Executor.
func (e *Executor) Reconstruct(b *record.Batch) (seen, made []float32, err error) {
	if !e.Plan.Recipe.OwnTarget {
		return nil, nil, fmt.Errorf("nn: the model is not an autoencoder, so its output is not a record")
	}
	if err := e.checkLanes(b); err != nil {
		return nil, nil, err
	}
	if b.Len() > e.Mem.maxRows {
		return nil, nil, fmt.Errorf("nn: cannot reconstruct %d records at once; at most %d", b.Len(), e.Mem.maxRows)
	}
	e.Part.cut(e.Plan, b, 0, len(b.Lanes))
	sums := graph.NewAccumulator(e.Plan)
	if err := e.Step.run(&sums, false); err != nil {
		return nil, nil, err
	}
	net, model := &e.Plan.Nets[0], &e.Step.Nets[0]
	clear(model.LayerLoss)
	model.apply(net.From, true, allLayers)
	return e.Activation(net.InputValue, &e.Part.Batch), e.Activation(net.Output, &e.Part.Batch), nil
}
