package exec

import (
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
)

// sampleUse selects the random stream of Sample, so that its numbers are independent of those that recipes draw.
const sampleUse = 1 << 15

// Sample implements nn.Executor.Sample. It generates records from random latent vectors. The i-th vector depends only
// on the seed and on the record's number, which is first+i.
func (e *Executor) Sample(seed uint64, first, rows int) ([]float32, error) {
	size := e.Plan.Latent()
	z := make([]float32, max(rows, 0)*size)
	for i := range rows {
		e.Eng.Normal(z[i*size:][:size], 0, 1, philox.New(seed, philox.Noise+sampleUse, 0, 0, first+i), 0)
	}
	return e.Decode(z, rows)
}

// Decode implements nn.Executor.Decode. It generates one record from each latent vector in z.
func (e *Executor) Decode(z []float32, rows int) ([]float32, error) {
	v := e.Plan.LatentValue()
	if v < 0 {
		return nil, fmt.Errorf("nn: the model cannot generate records: it is neither a GAN nor a variational autoencoder")
	}
	if rows < 0 || rows > e.Mem.maxRows || len(z) != rows*e.Plan.Latent() {
		if rows < 0 || rows > e.Mem.maxRows {
			return nil, fmt.Errorf("nn: cannot generate %d records at once; the limit is %d", rows, e.Mem.maxRows)
		}
		return nil, fmt.Errorf("nn: cannot generate %d records from %d latent numbers, because each record needs %d", rows, len(z), e.Plan.Latent())
	}
	e.Part.whole(rows)
	if v == e.Plan.Nets[0].InputValue {
		e.Mem.Acts[v] = z
	} else {
		copy(e.Activation(v, &e.Part.Batch), z)
	}
	return e.infer(e.Plan.Values[v].Node+1, nil)
}

// Reconstruct implements nn.Executor.Reconstruct. It runs an autoencoder on b, and returns the model's input and
// output.
func (e *Executor) Reconstruct(b *record.Batch) (seen, made []float32, err error) {
	if !e.Plan.Recipe.OwnTarget {
		return nil, nil, fmt.Errorf("nn: the model is not an autoencoder, so it cannot reconstruct records")
	}
	if err := e.checkLanes(b); err != nil {
		return nil, nil, err
	}
	if b.Len() > e.Mem.maxRows {
		return nil, nil, fmt.Errorf("nn: cannot reconstruct %d records at once; the limit is %d", b.Len(), e.Mem.maxRows)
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
