package nn

// Node names an entry of the Catalogue in a job: a layer of the model, the loss, the
// optimizer, the schedule, the recipe or a metric.
type Node struct {
	// Kind is the name of the catalogue entry, such as "dense".
	Kind string
	// Name lets other nodes refer to this one. It may be empty.
	Name string
	// From names the inputs of a layer: earlier layers, or features of the record, where
	// "input" is the only one. If it is empty, the layer reads the one before it.
	From []string
	// Fields holds the fields that were given: int64, float64, bool, string, or []any of
	// these; a Node or []Node for fields that name other entries.
	Fields map[string]any
	// Path is the node's place in the job, for errors: "model[3]", "loss".
	Path string
	// Blocks names the blocks whose output this layer computes. Expand sets it.
	Blocks []string
}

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
	// arithmetic: 32, 16, 8, or 4 with local steps. 0 stands for 32.
	GradientBits int
	// Outputs replace Loss and Metrics for a model with several outputs. Training minimizes the
	// weighted sum of their mean losses.
	Outputs []Output
	// GlobalBatch is the largest number of records in a step, which the lanes share evenly. It
	// sizes the exchanges of scores for roc_auc and of the ids that embeddings look up. 0 stands for
	// 64 records per lane, and keeps the gradients of embeddings dense unless the optimizer is lazy.
	GlobalBatch int
}

// Output connects a layer with a target, a loss and metrics.
type Output struct {
	// From names a layer or a block, and Target one of Input.Targets. Target may be empty if there is only one.
	From, Target string
	Loss         Node
	// Weight multiplies the mean loss; 0 stands for 1.
	Weight float64
	// Metrics are reported as "FROM/accuracy", after "FROM/loss".
	Metrics []Node
	// Path is the output's place in the job, for errors: "outputs[1]".
	Path string
}

// total returns the number of updates.
func (s *Spec) total() int {
	if s.Steps > 0 {
		return s.Steps
	}
	return s.Epochs * s.StepsPerEpoch
}
