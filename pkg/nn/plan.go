package nn

import (
	"sync"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/graph"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/schema"
)

// Plan is a network with known shapes, fitted to its data. It never changes, so several trainers may share it.
type Plan struct {
	g   *graph.Plan
	job Spec
	run Recipe
	// batchValues caches Footprint.BatchValues, which takes milliseconds. Planning asks for many sizes.
	batchValues func() (perRow, perLane float64)
}

// NewPlan fits a network to the records of a dataset. It reports all mistakes at once as
// Errors; each names the path of the node in the job.
func NewPlan(spec Spec, in Input) (*Plan, error) {
	var errs Errors
	if spec.Model, errs = schema.Expand(spec.Model); len(errs) > 0 {
		return nil, errs
	}
	s := spec.forGraph()
	graph.CheckInput(&s, in, &errs)
	recipe := fitRecipe(spec, graph.WithTarget(in), &errs)
	if len(errs) > 0 {
		return nil, errs
	}
	g, err := graph.New(s, recipe.needs(), in)
	return (&Plan{job: spec, run: recipe.Recipe}).with(g, err)
}

// with returns a plan of the same job with another graph.
func (p *Plan) with(g *graph.Plan, err error) (*Plan, error) {
	if err != nil {
		return nil, err
	}
	return &Plan{g, p.job, p.run, sync.OnceValues(g.Footprint().BatchValues)}, nil
}

// Memory returns how many bytes a trainer for maxRows records in maxLanes lanes allocates, to
// within a few percent, including the frozen parameters that it shares with other trainers. It
// allocates no tensor itself, so it also answers for networks that no machine can hold. The number is
// a float64 because it may exceed any integer.
func (p *Plan) Memory(maxRows, maxLanes int) float64 {
	perRow, perLane := p.batchValues()
	return 4 * (p.g.Footprint().FixedValues(maxRows) + float64(float64(maxRows)*perRow) + float64(float64(maxLanes)*perLane))
}

// PredictMemory is Memory for an executor on one thread, with its batch and without the parameters.
func (p *Plan) PredictMemory(maxRows int) float64 { return p.g.Footprint().PredictMemory(maxRows) }

// ThreadMemory returns how many bytes each thread needs, at most, for attention and muon. Memory leaves them out.
func (p *Plan) ThreadMemory() float64 { return p.g.Footprint().ThreadMemory() }

// WholeBatch names the part of the network that needs the records of all local lanes at once. If it
// returns "", a trainer may have room for as few records as a lane has: see Trainer.Gradient.
func (p *Plan) WholeBatch() string { return p.g.WholeBatch() }

// Ends returns the names of the tensors that meet the data: those of the layers that read
// the input of the model, and those of the layers that make its output. Layers without
// parameters may lie between.
func (p *Plan) Ends() (input, output []string) { return p.g.Ends() }

// Updated returns the largest number of parameters that a step can change: Trained, or fewer with a
// lazy optimizer.
func (p *Plan) Updated() int { return p.g.Updates().Updated() }

// Towers returns, for a job with the contrastive loss, the names of the inputs that the model is
// applied to: the anchor, the positive, then the hard negatives. It is nil for other jobs.
func (p *Plan) Towers() (inputs []string) { return p.g.Towers() }

// Cost counts the work of the network, for estimates of time. lengths holds the mean number of positions of
// inputs of variable length, by name; others count with their maximum. The result is for use within this
// module, and may change.
func (p *Plan) Cost(lengths map[string]float64) cost.Network { return p.g.Cost(lengths) }

// Tensors lists the names and shapes of the tensors in a model file of this network, in
// the order of the model. Their data are nil.
func (p *Plan) Tensors() []Tensor { return p.g.Tensors() }

// OptimizerTensors lists the names and shapes with which StartFrom continues an optimizer. Each trained parameter
// has its arrays of Trainer.State, such as optimizer.mean.0.weight, and the number of its earlier updates, as in
// optimizer.steps.0.weight. Those that are not given start at 0. Local steps that restart the optimizer have none.
func (p *Plan) OptimizerTensors() []Tensor { return p.g.OptimizerTensors() }

// StartFrom returns a plan whose trainers start with the given tensors; Init draws the
// others. Each must be one of Tensors or OptimizerTensors, and have its shape. Their data are not copied, and must not
// change afterwards: all trainers of the plan read frozen parameters from them. A frozen bfloat16
// weight of dense, attention and embedding layers stays bfloat16; other tensors are widened.
func (p *Plan) StartFrom(tensors []Tensor) (*Plan, error) {
	return p.with(p.g.StartFrom(tensors))
}

// Outline is StartFrom for tensors without elements, whose empty slice tells their type. The result
// describes the network and its Memory. NewTrainer and InitialParameters return an error until
// StartFrom has given it the elements.
func (p *Plan) Outline(tensors []Tensor) (*Plan, error) { return p.with(p.g.Outline(tensors)) }

// Int8Weights returns the number of weights that are held and multiplied in int8: see Spec.Int8.
func (p *Plan) Int8Weights() int { return p.g.Precision().Int8Weights() }

// Int8Tensors returns the names of their tensors. Only these can stay in their files: see Tensor.Stream.
func (p *Plan) Int8Tensors() (names []string) {
	for _, prm := range p.g.Params {
		if prm.Int8 {
			names = append(names, prm.FullName)
		}
	}
	return names
}

// MixedWeights returns the number of weights that train in mixed precision: see Spec.Mixed.
func (p *Plan) MixedWeights() int { return p.g.Precision().MixedWeights() }

// WithMixed returns the plan that Spec.Mixed gives, even if it then has no MixedWeights.
func (p *Plan) WithMixed() (*Plan, error) { return p.with(p.g.WithMixed()) }

// WithInt8 returns the plan that another value of Spec.Int8 gives without Spec.Mixed, even if it then has no Int8Weights.
func (p *Plan) WithInt8(on bool) (*Plan, error) { return p.with(p.g.WithInt8(on, false)) }

// AllInt8 is WithInt8(true) as if all weights were frozen. The result is only for inference.
func (p *Plan) AllInt8() (*Plan, error) { return p.with(p.g.WithInt8(true, true)) }

// Latent returns the size of the latent space: how many normal random numbers
// Executor.Sample turns into a record. It is the size of a GAN's input or of a variational
// autoencoder's code, and 0 if the model cannot generate records.
func (p *Plan) Latent() int { return p.g.Latent() }

// ChecksTargets reports whether a loss has a requirement on the values of its targets, which
// CheckTargets tests.
func (p *Plan) ChecksTargets() bool { return p.g.ChecksTargets() }

// CheckTargets finds the first record of a batch whose target does not suit its loss: for
// kl_divergence, one that is not a distribution. It returns the row with the error.
func (p *Plan) CheckTargets(b *Batch) (row int, err error) { return p.g.CheckTargets(b) }

// MetricNames returns the names of the metrics in the order of Outcome.Metrics: those of
// the job, then the numbers that the recipe reports.
func (p *Plan) MetricNames() []string { return p.g.MetricNames() }
