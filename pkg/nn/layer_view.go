package nn

import (
	"github.com/lockstep-ml/lockstep/internal/autodiff"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// view is what a Pass shows. The executor fills it in before each call of a layer.
type view struct {
	engine *tensor.Engine
	room   *room
	node   *node
	batch  *Batch
	rows   int   // records, or positions for a layer that is applied to each
	bounds []int // Batch.Rows, in the same unit
	nth    int   // number of earlier passes of the network in this step

	training, draws, back  bool
	mayPostpone, postponed bool // see postponer

	y, dy   []float32
	tokens  []int32 // of the first input
	offsets []int   // of the first input; nil if its length is fixed
	losses  []float32

	// The tensors of the whole model. grads is nil if they must not change.
	values, buffers [][]float32
	bf16            [][]uint16
	grads           []tensor.Grad

	words  []int32 // those of the layer in lane 0, and what follows
	stride int     // from one lane's words to the next

	past  int       // positions before the first, which are in the cache
	cache []float32 // nil without a KVCache

	shared []int32                   // (V, words), for exchanges within the layer
	share  func(words []int32) error // sums words over all ranks; nil if there is one
	err    *error                    // the first of the step
}

// viewOf returns the view of a pass.
func viewOf(p *Pass) *view { return &p.v }

// node holds the buffers of one layer.
type node struct {
	fitted          *Fitted
	number          int   // in the plan
	steps           int   // the first axis of the first input
	params, buffers []int // indices of the model's tensors

	x, dx           [][]float32 // per input
	adds            []bool      // per input: see adder
	keep, keepLanes [][]float32
	keepInts        [][]int32
	scratch         [2][]float32 // forward, backward
}

// room holds what the layers of an executor share.
type room struct {
	seed     uint64
	lanes    int
	arena    *tensor.Arena
	work     []float32
	laneRows []int
	// kept is what a loss keeps from batch to batch.
	kept any

	packed    tensor.Packed
	frame     autodiff.Frame
	attention sdpaBatch
	none      tensor.Grad // kernels skip it
}

// newFrame returns an empty frame for a composition, with the memory of Work.
func (v *view) newFrame() *autodiff.Frame {
	v.room.frame.Reset(v.engine, v.room.work)
	return &v.room.frame
}
