package nn

import (
	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
)

// Spec describes the network of a job, and how it is trained.
type Spec struct {
	// Model lists the layers and blocks in order of computation.
	Model []Node
	// Recipe selects what a step does with a batch, such as training a GAN. If its Kind is empty, training is
	// supervised.
	Recipe Node
	// Custom adds the program's own layers and recipes to the Catalogue. A custom kind replaces a built-in kind of the
	// same name.
	Custom Kinds
	// Optimizer is required, and so is Loss unless Outputs is set. If the Kind of Schedule is empty, the learning rate
	// is constant.
	Loss, Optimizer, Schedule Node
	// Metrics are computed in addition to the loss.
	Metrics []Node
	// Groups give sets of parameters their own learning rate and weight decay.
	Groups []Group
	// EarlyStop configures early stopping, with the fields of early_stop in a job file. If it is nil, training runs to
	// the end.
	EarlyStop *Node
	// LocalSteps lets each lane (a slice of the batch) train on its own for several steps before the lanes are
	// combined, as described at [Replicas]. It has the fields of local_steps in a job file. If it is nil, the lanes are
	// combined in every step.
	LocalSteps *Node
	// Tested declares that the caller will call Trainer.Evaluated after every epoch. Early stopping and the plateau
	// schedule require that.
	Tested bool
	// Seed determines all random numbers, such as initial weights, dropout masks and noise.
	Seed uint64
	// Epochs and StepsPerEpoch determine the length of the schedule.
	Epochs, StepsPerEpoch int
	// Steps is the total number of updates, for a training that ends in the middle of its last epoch. If it is 0, every
	// epoch runs in full.
	Steps int
	// Lanes is the number of fixed slices into which every global batch is split. Workers divide the lanes among
	// themselves. The documentation calls this number V.
	Lanes int
	// InTurns allows a worker to compute its lanes (slices of the batch) one after the other. Layers then cannot use
	// statistics of the whole batch.
	InTurns bool
	// Exact adds gradients as integers, so that the result is bit-identical for any number of workers. Otherwise they
	// are added as float32.
	Exact bool
	// GradientBits is the number of bits per gradient element that workers exchange. It is 32, or with Exact also 16, 8
	// or 4, which are approximate widths. 0 means 32.
	GradientBits int
	// Outputs replace Loss and Metrics for a model with several outputs. Training minimizes the
	// weighted sum of their mean losses.
	Outputs []Output
	// GlobalBatch is the largest number of records in a step, over all lanes. It sizes the buffers in which workers
	// exchange the scores for roc_auc and the ids that embeddings look up. If it is 0, each lane is assumed to have 64
	// records, and the gradients of embeddings stay dense unless the optimizer is lazy.
	GlobalBatch int
	// Int8 computes the matrix products of frozen dense, attention and conv2d layers in int8, by quantizing both their
	// weights and their inputs. Model files keep the original weights. It is an error if the network has no such
	// layers.
	Int8 bool
	// Int8OnlyInTraining limits Int8 to the records of the training steps. Evaluation and inference use the original
	// weights, which therefore stay in memory beside the quantized ones.
	Int8OnlyInTraining bool
	// Mixed enables mixed-precision training. Wide trained layers then use int8 for the matrix products of the forward
	// pass, of the input gradient and of the weight gradient. Dense and attention layers keep the weight gradient in
	// float32 if a lane has few rows. The weights, the optimizer, evaluation and inference stay in float32.
	//
	// Mixed implies Int8 for any frozen weights. Where the gradient passes through those weights, they use a faster and
	// slightly less accurate product.
	Mixed bool
	// OutlierChannels makes Int8 and Mixed more accurate for pretrained weights. Dense and attention layers with at
	// least 256 inputs then compute their 16 largest input channels in float32, both in the forward pass and for the
	// input gradient. The channels are chosen once, for the weights of Plan.StartFrom. This setting applies only to the
	// supervised recipe.
	OutlierChannels bool
	// SkipUnreadPositions lets a dense layer compute only the first position of a sequence, if later layers read no
	// other position. Without Mixed, that optimization is always on and does not affect the result. With Mixed it needs
	// this flag, because it changes the result: layers with few rows stay in float32.
	SkipUnreadPositions bool
	// Int8Taps selects how Int8 and Mixed compute conv2d layers. With it, they quantize each pixel once and multiply tap
	// by tap, which pays off for nearly all ungrouped convolutions with at least 64 channels (see tensor.Conv.SuitsTaps).
	// Without it, they quantize each patch, and apply only to the convolutions that tensor.Conv.SuitsInt8 accepts.
	Int8Taps bool
	// MoreMixedLayers extends Mixed to the output layer of a language model, and to narrower dense layers.
	MoreMixedLayers bool
	// FlushState makes the optimizer store 0 instead of vanishingly small moments, which would slow down Intel's
	// processors. See tensor.StateFloor.
	FlushState bool
	// MeanWeights holds, for each output, the mean weight of a training record in the loss, including the weight of its
	// class. A batch's gradient is then divided by this number for each record, instead of by the batch's own weights.
	// An output without a positive entry uses the batch's own weights, as PyTorch does.
	MeanWeights []float64
	// BatchNormWindow limits the running statistics of batch_norm to about this fraction of the updates so far, so that
	// they follow the weights from the first update on. If it is 0, only the layer's momentum counts, as in PyTorch.
	BatchNormWindow float64
	// Prefix lists tokens with which many records of a causal language model begin, such as a system prompt. Training
	// and evaluation then compute these tokens once per batch instead of once per record. Records that begin otherwise,
	// or that have a loss on these tokens, are computed in full. The gradient changes only by rounding.
	//
	// If the network cannot share a prefix, for example because it has dropout, the plan has a warning instead.
	Prefix []int32
}

func (s *Spec) forGraph() graph.Spec {
	return graph.Spec{Model: s.Model, Custom: s.Custom.Layers, Loss: s.Loss, Optimizer: s.Optimizer, Schedule: s.Schedule, Metrics: s.Metrics,
		Outputs: s.Outputs, Groups: s.Groups, EarlyStop: s.EarlyStop, LocalSteps: s.LocalSteps, Seed: s.Seed, Epochs: s.Epochs,
		StepsPerEpoch: s.StepsPerEpoch, Steps: s.Steps, Lanes: s.Lanes, GlobalBatch: s.GlobalBatch, GradientBits: s.GradientBits,
		Tested: s.Tested, InTurns: s.InTurns, Exact: s.Exact, Int8: s.Int8 || s.Mixed, Mixed: s.Mixed,
		Int8OnlyInTraining: s.Int8OnlyInTraining, OutlierChannels: s.OutlierChannels, SkipUnreadPositions: s.SkipUnreadPositions,
		Int8Taps: s.Int8Taps, MoreMixedLayers: s.MoreMixedLayers, FlushState: s.FlushState,
		MeanWeights: s.MeanWeights, BatchNormWindow: s.BatchNormWindow, Prefix: s.Prefix}
}

// MetricNames returns the names of the job's metrics. If a metric appears more than once, its name includes the setting
// that distinguishes it, as in f1_0 or top_k_5. The metrics of Outputs are prefixed with the name of their layer, as in
// rating/loss and rating/rmse.
func (s *Spec) MetricNames() []string { return objective.AllMetricNames(s.Metrics, s.Outputs) }

// Quantiles returns the levels of the job's loss if that is the quantile loss, otherwise nil.
func (s *Spec) Quantiles() []float64 { return objective.Quantiles(s.Loss) }

// Catalogue lists the layers, losses, optimizers, schedules, metrics and recipes that a job file can use, with the
// defaults and bounds of their fields. The documentation lists them in the same order.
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
