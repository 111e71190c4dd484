package nn

import (
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/philox"
)

// sampleUse separates the random numbers of Sample from those of recipes.
const sampleUse = 1 << 15

// Sample is that of nn.Executor.
func (e *executor) Sample(seed uint64, first, rows int) ([]float32, error) {
	size := e.plan.Latent()
	z := make([]float32, max(rows, 0)*size)
	for i := range rows {
		e.eng.Normal(z[i*size:][:size], 0, 1, philox.New(seed, philox.Noise+sampleUse, 0, 0, first+i), 0)
	}
	return e.Decode(z, rows)
}

// Decode is that of nn.Executor.
func (e *executor) Decode(z []float32, rows int) ([]float32, error) {
	v := e.plan.latent()
	if v < 0 {
		return nil, fmt.Errorf("nn: the model cannot generate records: it is neither a GAN nor a variational autoencoder")
	}
	if rows < 0 || rows > e.mem.maxRows || len(z) != rows*e.plan.Latent() {
		return nil, fmt.Errorf("nn: cannot generate %d records from %d numbers; at most %d records, from %d numbers each", rows, len(z), e.mem.maxRows, e.plan.Latent())
	}
	e.part.whole(rows)
	if v == e.plan.nets[0].input {
		e.mem.acts[v] = z
	} else {
		copy(e.activation(v, &e.part.Batch), z)
	}
	return e.infer(e.plan.values[v].node+1, nil), nil
}

// Reconstruct is that of nn.Executor.
func (e *executor) Reconstruct(b *Batch) (seen, made []float32, err error) {
	if !e.plan.recipe.OwnTarget {
		return nil, nil, fmt.Errorf("nn: the model is not an autoencoder, so its output is not a record")
	}
	if err := e.checkLanes(b); err != nil {
		return nil, nil, err
	}
	if b.Len() > e.mem.maxRows {
		return nil, nil, fmt.Errorf("nn: cannot reconstruct %d records at once; at most %d", b.Len(), e.mem.maxRows)
	}
	e.part.cut(e.plan, b, 0, len(b.Lanes))
	sums := newAccumulator(e.plan)
	if err := e.step.run(&sums, false); err != nil {
		return nil, nil, err
	}
	net, model := &e.plan.nets[0], &e.step.nets[0]
	clear(model.layerLoss)
	model.apply(net.from, true, allLayers)
	return e.activation(net.input, &e.part.Batch), e.activation(net.output, &e.part.Batch), nil
}
