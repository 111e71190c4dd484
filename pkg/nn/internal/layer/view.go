package layer

import (
	"github.com/lockstep-ml/lockstep/internal/autodiff"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/record"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// View is what a Pass shows. The executor fills it in before each call of a layer.
type View struct {
	Engine *tensor.Engine
	Room   *Room
	Node   *Node
	Batch  *record.Batch
	Rows   int   // records, or positions for a layer that is applied to each
	Bounds []int // Batch.Rows, in the same unit
	Nth    int   // number of earlier passes of the network in this step

	Training, Draws, Back  bool
	Mixed                  bool // the products with the weights are in mixed precision
	MixedLanes             bool // so is the gradient of a dense matrix
	MixedInt8              bool // so are those with int8 weights
	FirstOnly              bool // a dense layer computes only the first position of each record
	MayPostpone, Postponed bool // see Postponer

	Y, DY   []float32
	Tokens  []int32 // of the first input
	Offsets []int   // of the first input; nil if its length is fixed
	Losses  []float32

	// The tensors of the whole model. Grads is nil if they must not change.
	Values, Buffers [][]float32
	BF16            [][]uint16
	Int8            []*tensor.Int8Matrix
	Outliers        []tensor.Outliers
	Packed          []*tensor.Packed
	Grads           []tensor.Grad

	Words  []int32   // those of the layer in lane 0, and what follows
	Stride int       // from one lane's words to the next
	Pooled []float64 // see Fitted.pooled; only in training

	Past  int       // positions before the first, which are in the cache
	Cache []float32 // nil without a KVCache

	Shared []int32                   // (V, words), for exchanges within the layer
	Share  func(words []int32) error // sums words over all ranks; nil if there is one
	Err    *error                    // the first of the step
}

// ViewOf returns the view of a pass.
func ViewOf(p *Pass) *View { return &p.v }

// Node holds the buffers of one layer.
type Node struct {
	Fitted          *Fitted
	Number          int   // in the plan
	Steps           int   // the first axis of the first input
	Params, Buffers []int // indices of the model's tensors

	X, DX           [][]float32 // per input
	Adds            []bool      // per input: see Adder
	Keep, KeepLanes [][]float32
	KeepInts        [][]int32
	Scratch         [2][]float32 // forward, backward
}

// Room holds what the layers of an executor share.
type Room struct {
	Seed     uint64
	Lanes    int
	Arena    *tensor.Arena
	Work     []float32
	LaneRows []int
	Offsets  []int // memory for View.Offsets
	// Kept is what a loss keeps from batch to batch.
	Kept any
	// WatchInput, unless it is nil, sees the rows that a forward pass multiplies by a matrix of the model.
	WatchInput func(param int, rows []float32)

	packed     tensor.Packed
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
	none       tensor.Grad // kernels skip it
}

// NewFrame returns an empty frame for a composition, with the memory of Work.
func (v *View) NewFrame() *autodiff.Frame {
	v.Room.frame.Reset(v.Engine, v.Room.Work)
	return &v.Room.frame
}
