package nn

import (
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/philox"
)

// sampleUse separates the random numbers of Sample from those of recipes.
const sampleUse = 1 << 15

// Latent returns the size of the latent space: how many normal random numbers
// Executor.Sample turns into a record. It is the size of a GAN's input or of a variational
// autoencoder's code, and 0 if the model cannot generate records.
func (p *Plan) Latent() int {
	if v := p.latent(); v >= 0 {
		return p.values[v].size
	}
	return 0
}

// Drawn reports whether the model reads normal random numbers instead of records.
func (p *Plan) Drawn() bool { return p.recipe.Drawn }

// OwnTarget reports whether the model learns to output the record that it reads.
func (p *Plan) OwnTarget() bool { return p.recipe.OwnTarget }

// latent returns the value with nearly the distribution of normal numbers on which alone
// the output depends, or -1 if there is none.
func (p *Plan) latent() int {
	net := &p.nets[0]
	if p.recipe.Drawn {
		return net.input
	}
	for i := net.to - 1; i >= net.from; i-- {
		n := &p.nodes[i]
		if n.Drawn {
			return n.out
		}
		for _, v := range n.in {
			if !p.drawnBefore(i, v) {
				return -1
			}
		}
	}
	return -1
}

// drawnBefore reports whether value v is the last drawn value before node i, or follows
// it.
func (p *Plan) drawnBefore(i, v int) bool {
	for i--; i >= p.nets[0].from; i-- {
		if p.nodes[i].Drawn {
			return v >= p.nodes[i].out
		}
	}
	return false
}

// Sample generates records from normal random numbers: (rows, Plan.Output). Record i
// depends only on seed and first+i. The result belongs to the executor and is valid until
// the next call.
func (e *Executor) Sample(seed uint64, first, rows int) ([]float32, error) {
	size := e.plan.Latent()
	z := make([]float32, max(rows, 0)*size)
	for i := range rows {
		e.eng.Normal(z[i*size:][:size], 0, 1, philox.New(seed, philox.Noise+sampleUse, 0, 0, first+i), 0)
	}
	return e.Decode(z, rows)
}

// Decode generates records from z, which holds Plan.Latent numbers for each, as Sample
// does from random numbers. The result belongs to the executor and is valid until the next
// call.
func (e *Executor) Decode(z []float32, rows int) ([]float32, error) {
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

// Reconstruct applies the model of an autoencoder to a batch of records as an evaluation
// does. seen holds the model's input: the records or, if it learns to repair them, the
// records with noise. made holds its output. Both belong to the executor and are valid
// until the next call. The batch needs no targets.
func (e *Executor) Reconstruct(b *Batch) (seen, made []float32, err error) {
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
