package nn

import (
	"sync"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
)

// Plan is a network whose shapes have been fitted to a dataset. A Plan is immutable, so several trainers may share it.
type Plan struct {
	g   *graph.Plan
	job Spec
	run Recipe
	// batchValues caches the result of Footprint.BatchValues, the memory that a batch needs per record and per lane (a
	// slice of the batch). Computing it takes milliseconds, and callers of Memory try many batch sizes.
	batchValues func() (perRow, perLane float64)
}

// NewPlan builds the network of spec, and infers its shapes from the description of the dataset's records. It reports
// all mistakes at once as Errors, each with the path of the offending node in the job.
func NewPlan(spec Spec, in Input) (*Plan, error) {
	var errs Errors
	spec.Model, errs = schema.ExpandBlocks(spec.Model)
	if len(errs) > 0 {
		return nil, errs
	}
	s := spec.forGraph()
	graph.CheckInput(&s, in, &errs)
	recipe := fitRecipe(spec, in, &errs)
	if len(errs) > 0 {
		return nil, errs
	}
	g, err := graph.New(s, recipe.needs(), in)
	return (&Plan{job: spec, run: recipe.Recipe}).with(g, err)
}

// with wraps g in a Plan with the same job and recipe as p. If err is not nil, it returns err instead.
func (p *Plan) with(g *graph.Plan, err error) (*Plan, error) {
	if err != nil {
		return nil, err
	}
	return &Plan{g, p.job, p.run, sync.OnceValues(g.Footprint().BatchValues)}, nil
}

// Memory estimates the bytes that NewTrainer allocates, to within a few percent. The trainer computes at most maxRows
// records at once, and its batches have at most maxLanes lanes (slices of the batch). The estimate includes frozen
// parameters that the trainer shares with other trainers.
//
// Memory does not allocate any tensors, so it also works for networks that no machine could hold. The result is a
// float64 because it may overflow an integer.
func (p *Plan) Memory(maxRows, maxLanes int) float64 {
	perRow, perLane := p.batchValues()
	return 4 * (p.g.Footprint().FixedValues(maxRows) + float64(float64(maxRows)*perRow) + float64(float64(maxLanes)*perLane))
}

// PredictMemory estimates the bytes that an executor needs to predict maxRows records on one thread. It includes the
// batch, but not the parameters.
func (p *Plan) PredictMemory(maxRows int) float64 { return p.g.Footprint().PredictMemory(maxRows) }

// ThreadMemory returns an upper bound on the scratch memory that each thread needs for attention and Muon, in bytes.
// Memory does not include it.
func (p *Plan) ThreadMemory() float64 { return p.g.Footprint().ThreadMemory() }

// WholeBatch returns a description of the layer or loss that must process all of a worker's records at once, such as
// batch_norm. It returns "" if the network has no such part. In that case a trainer can compute its lanes (slices of
// the batch) one after the other, and needs memory for only one lane.
func (p *Plan) WholeBatch() string { return p.g.WholeBatch() }

// Ends returns the tensor names of the model's input layers and of its output layers. The input layers are the first
// layers that have parameters, and the output layers are the last layers that have parameters.
func (p *Plan) Ends() (input, output []string) { return p.g.Ends() }

// Updated returns the largest number of parameters that one step can change. That equals Trained, unless a lazy
// optimizer updates only some rows of the embeddings.
func (p *Plan) Updated() int { return p.g.Updates().Updated() }

// Towers returns the names of the inputs that a job with the contrastive loss applies its model to: the anchor, the
// positive, and then the hard negatives. It returns nil for other jobs.
func (p *Plan) Towers() (inputs []string) { return p.g.Towers() }

// Cost counts the operations and the traffic of a training step, for time estimates. lengths maps the name of an input
// of variable length to its mean length. Inputs without an entry count with their maximum length. The result is meant
// for use within this module, and may change.
func (p *Plan) Cost(lengths map[string]float64) cost.Network { return p.g.Cost(lengths) }

// Tensors lists the names and shapes of the tensors in a model file of this network, in
// the order of the model. Their data are nil.
func (p *Plan) Tensors() []Tensor { return p.g.Tensors() }

// OptimizerTensors lists the names and shapes of the tensors that StartFrom accepts to continue from an earlier
// optimizer state. For each trained parameter these are its state arrays, such as optimizer.mean.0.weight, and its
// number of earlier updates, such as optimizer.steps.0.weight. Tensors that are not given start at 0. The list is empty
// if the job's local steps restart the optimizer in every round.
func (p *Plan) OptimizerTensors() []Tensor { return p.g.OptimizerTensors() }

// StartFrom returns a plan whose trainers start from the given tensors. Trainer.Init initializes the remaining tensors
// as usual. Each given tensor must match the name and shape of an entry of Tensors or OptimizerTensors.
//
// The data are not copied and must not change afterwards, because all trainers of the plan read their frozen parameters
// from them. Frozen bfloat16 weights of dense, attention and embedding layers stay in bfloat16. Other bfloat16 tensors
// are converted to float32.
func (p *Plan) StartFrom(tensors []Tensor) (*Plan, error) {
	return p.with(p.g.StartFrom(tensors))
}

// Outline is like StartFrom, but takes tensors without data, so that a network and its Memory can be described without
// loading its weights. Each tensor indicates its type by an empty, non-nil slice. NewTrainer and InitialParameters
// return an error for such a plan until StartFrom has supplied the data.
func (p *Plan) Outline(tensors []Tensor) (*Plan, error) { return p.with(p.g.Outline(tensors)) }

// Int8Weights returns the number of weights that are stored and multiplied in int8. See Spec.Int8.
func (p *Plan) Int8Weights() int { return p.g.Precision().Int8Weights() }

// Int8Tensors returns the names of the tensors that are read only in int8. Only these tensors can leave their
// original data in a file, through Tensor.Stream.
func (p *Plan) Int8Tensors() (names []string) {
	for _, prm := range p.g.Params {
		if p.g.Precision().OnlyInt8(&prm) {
			names = append(names, prm.FullName)
		}
	}
	return names
}

// MixedWeights returns the number of weights that train in mixed precision: see Spec.Mixed.
func (p *Plan) MixedWeights() int { return p.g.Precision().MixedWeights() }

// MixedFraction returns the fraction of the network's multiply-adds that train in mixed precision, in layers that are
// applied to every pixel or token.
func (p *Plan) MixedFraction() float64 { return p.g.Precision().MixedFraction() }

// TapFractions returns the fraction of the network's multiply-adds that convolutions compute tap by tap in int8: see
// Spec.Int8Taps. The second result counts only the convolutions that are slower in int8 than in float32, on CPUs
// without int8 instructions.
func (p *Plan) TapFractions() (taps, slower float64) { return p.g.Precision().TapFractions() }

// WithMixed returns the plan as it would be with Spec.Mixed set, even if mixed precision then applies to no weights.
// If taps is true, it sets Spec.Int8Taps too.
func (p *Plan) WithMixed(taps bool) (*Plan, error) { return p.with(p.g.WithMixed(taps)) }

// WithInt8 returns a variant of the plan in which the int8 quantization of frozen weights (Spec.Int8) is switched on or
// off, and mixed precision (Spec.Mixed) is off. It is not an error if int8 then applies to no weights.
func (p *Plan) WithInt8(on bool) (*Plan, error) { return p.with(p.g.WithInt8(on, false)) }

// AllInt8 returns a plan that quantizes all eligible weights to int8, including those that are not frozen. The result
// can only be used for inference.
func (p *Plan) AllInt8() (*Plan, error) { return p.with(p.g.WithInt8(true, true)) }

// Latent returns the size of the latent space: how many normal random numbers
// Executor.Sample turns into a record. It is the size of a GAN's input or of a variational
// autoencoder's code, and 0 if the model cannot generate records.
func (p *Plan) Latent() int { return p.g.Latent() }

// ChecksTargets reports whether some loss accepts only certain target values. Use CheckTargets to test a batch for
// them.
func (p *Plan) ChecksTargets() bool { return p.g.ChecksTargets() }

// CheckTargets finds the first record of a batch whose target is invalid for its loss, and returns the record's row
// with an error. For kl_divergence, a target is invalid if it is not a probability distribution.
func (p *Plan) CheckTargets(b *Batch) (row int, err error) { return p.g.CheckTargets(b) }

// MetricNames returns the names of the metrics in the order of Outcome.Metrics. The job's metrics come first, followed
// by the values that the recipe reports, such as the two losses of a GAN.
func (p *Plan) MetricNames() []string { return p.g.MetricNames() }
