package nn

import (
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/graph"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/layer"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/objective"
)

// Spec holds what a job says about its network and its training.
type Spec struct {
	// Model lists the layers and blocks in order of computation.
	Model []Node
	// Recipe says what a step does with a batch. Without a kind it is supervised.
	Recipe Node
	// Custom adds kinds to those of the Catalogue. A kind with the name of a built-in one
	// replaces it.
	Custom Kinds
	// Loss, or else Outputs, and Optimizer are required. A Schedule without a kind keeps the learning rate
	// constant.
	Loss, Optimizer, Schedule Node
	// Metrics are computed in addition to the loss.
	Metrics []Node
	// Groups have their own learning rate and weight decay.
	Groups []Group
	// EarlyStop ends training early. Its fields are EarlyStopFields. nil trains to the
	// end.
	EarlyStop *Node
	// LocalSteps lets every lane train by itself for some steps: see Replicas. Its fields are
	// LocalStepsFields. nil combines the lanes in every step.
	LocalSteps *Node
	// Tested promises that Trainer.Evaluated is called after every epoch.
	Tested bool
	// Seed decides all random numbers: initial values, dropout masks, noise.
	Seed uint64
	// Epochs and StepsPerEpoch determine the length of the schedule.
	Epochs, StepsPerEpoch int
	// Steps is the number of updates if the last epoch is cut short; 0 runs every epoch
	// in full.
	Steps int
	// Lanes is V, the number of slices of every global batch.
	Lanes int
	// InTurns allows a worker to compute its lanes one after the other. Layers then
	// cannot use statistics of the whole batch.
	InTurns bool
	// Exact adds gradients as integers, so that the result has the same bits for any
	// number of workers. Otherwise they are added as float32.
	Exact bool
	// GradientBits is the number of bits of each sum that ranks exchange in exact
	// arithmetic: 32, or about 16, 8 or 4. 0 stands for 32.
	GradientBits int
	// Outputs replace Loss and Metrics for a model with several outputs. Training minimizes the
	// weighted sum of their mean losses.
	Outputs []Output
	// GlobalBatch is the largest number of records in a step, which the lanes share evenly. It
	// sizes the exchanges of scores for roc_auc and of the ids that embeddings look up. 0 stands for
	// 64 records per lane, and keeps the gradients of embeddings dense unless the optimizer is lazy.
	GlobalBatch int
	// Int8 quantizes the frozen weights of dense, attention and conv2d layers, and the inputs of their products.
	// Tensors keep the original weights. It is an error if the network has no such weights.
	Int8 bool
	// Mixed computes the products of wide trained layers in int8 while they train: the forward pass, the gradient
	// of the input and that of the weights, which dense and attention layers keep in float32 if lanes are short. Weights,
	// optimizer, evaluation and inference stay in float32. It implies Int8 for any frozen weights, with a faster and
	// slightly coarser product where the gradient passes through them.
	Mixed bool
	// OutlierChannels makes Int8 and Mixed more accurate for pretrained weights. Dense and attention layers with at least
	// 256 inputs compute their 16 largest input channels in float32, in the forward pass and the gradient of the
	// input. The channels are chosen once, for the weights of Plan.StartFrom. Only the supervised recipe has them.
	OutlierChannels bool
	// SkipUnreadPositions lets dense layers compute only the first position of a sequence if no other is pooled. They
	// always do so without Mixed. With Mixed it changes the result, since layers with few rows stay in float32.
	SkipUnreadPositions bool
}

func (s *Spec) forGraph() graph.Spec {
	return graph.Spec{Model: s.Model, Custom: s.Custom.Layers, Loss: s.Loss, Optimizer: s.Optimizer, Schedule: s.Schedule, Metrics: s.Metrics,
		Outputs: s.Outputs, Groups: s.Groups, EarlyStop: s.EarlyStop, LocalSteps: s.LocalSteps, Seed: s.Seed, Epochs: s.Epochs,
		StepsPerEpoch: s.StepsPerEpoch, Steps: s.Steps, Lanes: s.Lanes, GlobalBatch: s.GlobalBatch, GradientBits: s.GradientBits,
		Tested: s.Tested, InTurns: s.InTurns, Exact: s.Exact, Int8: s.Int8 || s.Mixed, Mixed: s.Mixed,
		OutlierChannels: s.OutlierChannels, SkipUnreadPositions: s.SkipUnreadPositions}
}

// MetricNames returns the names of the job's metrics. If a metric appears more than once, its
// name includes the number that distinguishes it: f1_0, top_k_5.
// Those of Outputs follow the name of their layer: rating/loss, rating/rmse.
func (s *Spec) MetricNames() []string { return objective.AllMetricNames(s.Metrics, s.Outputs) }

// Quantiles returns the levels of the job's loss if that is the quantile loss, otherwise nil.
func (s *Spec) Quantiles() []float64 { return objective.Quantiles(s.Loss) }

// Catalogue lists everything that a job file can name, in the order of the
// documentation, with defaults and bounds.
func Catalogue() []Entry {
	var all []Entry
	for _, k := range layer.Kinds() {
		all = append(all, k.Entry)
	}
	for _, k := range objective.Losses() {
		all = append(all, k.Entry)
	}
	for _, k := range graph.Optimizers() {
		all = append(all, k.Entry)
	}
	for _, k := range graph.Schedules() {
		all = append(all, k.Entry)
	}
	for _, k := range objective.Metrics() {
		all = append(all, k.Entry)
	}
	for _, k := range recipeKinds() {
		all = append(all, k.Entry)
	}
	return all
}
