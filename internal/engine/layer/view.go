package layer

import (
	"github.com/lockstep-ml/lockstep/internal/autodiff"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// View holds the data behind a [Pass]. The executor fills it in before each call of a layer.
type View struct {
	Engine *tensor.Engine
	Room   *Room
	Node   *Node
	Batch  *record.Batch
	Rows   int   // Rows is the number of records, or of positions if the layer is applied to each position separately.
	Bounds []int // Bounds holds the rows at which the lanes (slices of the batch) begin and end.
	Nth    int   // Nth is the number of times that the network has already run in this step.

	Training, Draws, Back bool
	Mixed                 bool // Mixed means that products with the weights use mixed precision.
	// MixedLanes means that a dense layer computes its weight gradient in mixed precision, in addition to its other
	// matrix products.
	MixedLanes bool
	MixedInt8  bool // MixedInt8 means that products with int8 weights use mixed precision.
	// Unquantized means that the weights which are stored in int8 are multiplied in their original form.
	Unquantized bool
	FirstOnly   bool // FirstOnly means that a dense layer computes only the first position of each record.
	// SkipAdapters means that LoRA layers leave out their update, because it is zero.
	SkipAdapters bool
	// MayPostpone allows the layer to compute its weight gradient later than the rest of its backward pass (see
	// Postponer). Postponed records that the layer has chosen to.
	MayPostpone, Postponed bool

	Y, DY   []float32
	Tokens  []int32 // Tokens holds the token ids of the first input.
	Offsets []int   // Offsets holds the record boundaries of the first input. It is nil if that input has a fixed length.
	Losses  []float32

	// These fields hold the tensors of the whole model. Grads is nil if the pass must not change the parameter
	// gradients.
	Values, Buffers [][]float32
	BF16            [][]uint16
	Int8            []*tensor.Int8Matrix
	Outliers        []tensor.Outliers
	Packed          []*tensor.Packed
	Grads           []tensor.Grad

	// Words holds the statistics that layers report for each lane (slice of the batch), encoded as int32 values. It
	// starts at this layer's values for lane 0.
	Words []int32
	// Stride is the distance in the slice Words between the statistics of one lane (a slice of the batch) and those of
	// the next.
	Stride int
	// Pooled holds whole-batch statistics, such as means and variances, from which the layer later updates its running
	// statistics. It is set only in training.
	Pooled []float64

	// Caches holds the layer's part of each record's KV cache. It is nil unless text is being generated. Only SDPA gets
	// more than one record at a time.
	Caches []Cache

	Prefix Prefix // Prefix describes the leading tokens that the records share, if the step computes them only once.

	// Shared is the buffer for all-reduces inside the layer, as in batch normalization. It has the same number of
	// entries for each lane.
	Shared []int32
	// Share is an all-reduce that sums its argument over all workers, in place. It is nil if there is only one worker.
	Share func(words []int32) error
	Err   *error // Err points to the first error of the step.
}

// Cache is what one layer keeps about the earlier positions of one text.
type Cache struct {
	Past int // Past is the number of earlier positions.
	Data []float32
}

// ViewOf returns the View behind p, so that other internal packages can access its fields.
func ViewOf(p *Pass) *View { return &p.v }

// Node holds the buffers of one layer.
type Node struct {
	Fitted          *Fitted
	Number          int   // Number is the index of the layer in the network's plan.
	Steps           int   // Steps is the length of the first axis of the first input.
	Params, Buffers []int // Params and Buffers hold the indices of the layer's tensors in View.Values and View.Buffers.

	X, DX           [][]float32 // X holds the layer's inputs, and DX holds their gradients.
	Adds            []bool      // Adds[i] means that DX[i] already holds a gradient, to which the layer must add.
	Keep, KeepLanes [][]float32
	KeepInts        [][]int32
	Scratch         [2][]float32 // Scratch holds one buffer for the forward pass and one for the backward pass.
}

// Room holds the settings and the reusable memory that all layers of an executor share.
type Room struct {
	Seed     uint64
	Lanes    int
	Arena    *tensor.Arena
	Work     []float32
	LaneRows []int
	Offsets  []int // Offsets is the backing memory for View.Offsets.
	// Kept holds buffers that a loss allocates on first use and reuses for later batches.
	Kept any
	// WatchInput, if not nil, is called with the input rows whenever a forward pass multiplies them by the weight
	// matrix with the index param.
	WatchInput func(param int, rows []float32)

	packed     tensor.Packed
	lowRank    tensor.LowRank
	frame      autodiff.Frame
	attention  sdpaBatch
	delta      deltaBatch
	recurrent  recurrentBatch
	dropout    dropoutBatch
	pool       poolBatch
	first      firstRows
	laneTerms  laneTermsBatch
	terms      termsBatch
	causalConv causalConvBatch
	none       tensor.Grad // none is an empty gradient accumulator, which the kernels skip.
}

// NewFrame returns an empty autodiff frame that uses Room.Work as its temporary memory. Each call resets and returns
// the same frame.
func (v *View) NewFrame() *autodiff.Frame {
	v.Room.frame.Reset(v.Engine, v.Room.Work)
	return &v.Room.frame
}
