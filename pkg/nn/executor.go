package nn

import (
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/exec"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Executor runs a network on batches. It owns the activations and reads a store of Parameters,
// so inference needs no gradients and no optimizer. Only one goroutine at a time may use an
// executor and its engine; to compute in parallel, give each its own executor on the same store.
type Executor struct {
	run *exec.Executor
	of  *Plan
}

// NewExecutor allocates an executor for batches of at most maxLanes lanes. It computes at most
// maxRows records at once, so no lane may have more.
func NewExecutor(eng *tensor.Engine, params *Parameters, maxRows, maxLanes int) (*Executor, error) {
	return executorOf(eng, params, exec.Workspace{Arena: new(tensor.Arena)}, maxRows, maxLanes)
}

func executorOf(eng *tensor.Engine, params *Parameters, mem exec.Workspace, maxRows, maxLanes int) (*Executor, error) {
	s := new(Step)
	e, err := exec.NewExecutor(eng, params.store, mem, maxRows, maxLanes, func() { params.of.run.Step(s) })
	if err != nil {
		return nil, err
	}
	s.state = &e.Step
	for i := range e.Step.Nets {
		s.networks = append(s.networks, Network{&e.Step.Nets[i], s})
	}
	return &Executor{e, params.of}, nil
}

// Extend appends at least one token to the text in a cache, and returns the model's output for
// the last. The result belongs to the executor and is valid until it computes again.
func (e *Executor) Extend(c *KVCache, tokens []int32) ([]float32, error) {
	return e.run.Extend(c.cache, tokens)
}

// Sample generates records from normal random numbers: (rows, Plan.Output). Record i
// depends only on seed and first+i. The result belongs to the executor and is valid until
// the next call.
func (e *Executor) Sample(seed uint64, first, rows int) ([]float32, error) {
	return e.run.Sample(seed, first, rows)
}

// Decode generates records from z, which holds Plan.Latent numbers for each, as Sample
// does from random numbers. The result belongs to the executor and is valid until the next
// call.
func (e *Executor) Decode(z []float32, rows int) ([]float32, error) {
	return e.run.Decode(z, rows)
}

// Reconstruct applies the model of an autoencoder to a batch of records as an evaluation
// does. seen holds the model's input: the records or, if it learns to repair them, the
// records with noise. made holds its output. Both belong to the executor and are valid
// until the next call. The batch needs no targets.
func (e *Executor) Reconstruct(b *Batch) (seen, made []float32, err error) {
	return e.run.Reconstruct(b)
}

// Predict applies the model to a number of records, at most as many as the executor was made
// for. It reads only the inputs of b. It returns the first output, (rows, Plan.Output); Output
// returns the others. Results belong to the executor and are valid until it computes again.
func (e *Executor) Predict(b *Batch, rows int) ([]float32, error) { return e.run.Predict(b, rows) }

// Output returns output i of Plan.Outputs for the records of the last Predict.
func (e *Executor) Output(i int) Column { return e.run.Output(i) }

// KVCache holds the keys and values of the tokens that a causal language model has read, so that
// a further token costs one position of a forward pass. The outputs have the same bits as those
// of a pass over the whole text.
type KVCache struct{ cache *exec.KVCache }

// NewKVCache returns an empty cache. The model must read one sequence of tokens of variable length,
// return one of the same length, and never look ahead.
func NewKVCache(p *Plan) (*KVCache, error) {
	c, err := exec.NewKVCache(p.g)
	if err != nil {
		return nil, err
	}
	return &KVCache{c}, nil
}

// Len returns the number of tokens in the cache.
func (c *KVCache) Len() int { return c.cache.Length }

// Cap returns the maximum length of the model's input.
func (c *KVCache) Cap() int { return c.cache.Plan.Features[0].Shape[0] }
