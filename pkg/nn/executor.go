package nn

import (
	"github.com/lockstep-ml/lockstep/internal/engine/exec"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Executor runs a network on batches. It owns the activations and only reads its Parameters, so inference needs no
// gradients and no optimizer. Only one goroutine at a time may use an executor and its engine. To compute in parallel,
// give each goroutine its own executor for the same Parameters.
type Executor struct {
	run *exec.Executor
	of  *Plan
}

// NewExecutor allocates an executor for batches of at most maxLanes lanes, where a lane is one slice of a batch. The
// executor computes at most maxRows records at once, so no lane may have more records than that.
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

// Extend appends one or more tokens to the text in cache c, and returns the model's output for the last token. The
// result belongs to the executor, and is valid until its next computation.
func (e *Executor) Extend(c *exec.KVCache, tokens []int32) ([]float32, error) {
	return e.run.Extend(c, tokens)
}

// Sample generates records, such as images, from normally distributed random numbers. The result has the shape (rows,
// Plan.Output). Its i-th record depends only on the seed and on the record's number, which is first+i. The result
// belongs to the executor, and is valid until the next call.
func (e *Executor) Sample(seed uint64, first, rows int) ([]float32, error) {
	return e.run.Sample(seed, first, rows)
}

// Decode generates records from the latent vectors in z, which holds Plan.Latent numbers for each record. The result
// belongs to the executor, and is valid until the next call.
func (e *Executor) Decode(z []float32, rows int) ([]float32, error) {
	return e.run.Decode(z, rows)
}

// Reconstruct runs an autoencoder on a batch of records, in the same way as an evaluation does. The batch needs no
// targets. It returns the model's input (seen) and the model's output (made). For a denoising autoencoder, the input
// includes the added noise. Both slices belong to the executor, and are valid until the next call.
func (e *Executor) Reconstruct(b *Batch) (seen, made []float32, err error) {
	return e.run.Reconstruct(b)
}

// Predict runs the model on the leading records of batch b, and reads only their inputs. The argument rows is the
// number of these records, and must not exceed the executor's maxRows. Predict returns the model's first output, with
// the shape (rows, Plan.Output). Use Output to get the other outputs. The results belong to the executor, and are valid
// until its next computation.
func (e *Executor) Predict(b *Batch, rows int) ([]float32, error) { return e.run.Predict(b, rows) }

// Output returns output i of Plan.Outputs for the records of the last Predict.
func (e *Executor) Output(i int) Column { return e.run.Output(i) }

// NewKVCache returns an empty cache for the keys and values of the tokens that a language model has read. With it, each
// further token costs a forward pass over only one position, and the outputs are bit-identical to those of a pass over
// the whole text. The model must be causal, read a single token sequence of variable length, and return a sequence of
// the same length.
func (p *Plan) NewKVCache() (*exec.KVCache, error) { return exec.NewKVCache(p.g) }
