package exec

import (
	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/metric"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// chunker computes the last layer of a language model and its loss in chunks of rows, so that the logits never exist as
// a whole. See graph.ChunkedHead.
type chunker struct {
	*graph.ChunkedHead
	p       *Pass
	weights []float32 // the loss weight of every row of the batch

	// The remaining fields describe the current chunk.
	source []int // for each row of the chunk, its row in the batch
	// from is the index of the first lane (slice of the batch) that the chunk covers, counted among this rank's lanes.
	from       int
	bounds     []int // the boundaries between the lanes within the chunk, in rows
	x, dx      []float32
	logits, dy []float32
	classes    []int32
	loss       objective.LossPass
	metric     metric.Batch
	// laneSums accumulates the float gradient of a lane that spans several chunks. It holds the weight gradient,
	// followed by the bias gradient.
	laneSums     []float32
	grad         tensor.Grad
	gradRounding tensor.Rounding
}

// newChunker allocates the buffers for computing the logits in chunks. It returns nil if the plan has no ChunkedHead.
func newChunker(p *graph.Plan, m *Workspace) *chunker {
	h := p.Chunked
	if h == nil {
		return nil
	}
	rows, lane := p.Footprint().ChunkSizes(m.maxRows, m.Train)
	c := &chunker{ChunkedHead: h, source: make([]int, 0, rows), bounds: make([]int, 0, m.maxLanes+1), classes: make([]int32, rows),
		x: m.Arena.Float32(rows * h.In), logits: m.Arena.Float32(rows * h.Out), laneSums: m.Arena.Float32(lane),
		loss: objective.LossPass{Loss: make([]float32, rows), Weight: make([]float32, rows), Counts: make([]float32, rows)}}
	if m.Train {
		c.dx, c.dy = m.Arena.Float32(rows*h.In), m.Arena.Float32(rows*h.Out)
	}
	return c
}

// run computes the last layer and its loss for the whole batch, chunk by chunk, and accumulates the loss and the
// metrics. In training it also performs the layer's backward pass.
func (c *chunker) run(p *Pass) {
	h := &p.E.Plan.Heads[0]
	c.p, c.weights = p, p.E.rowWeights(h, p.Batch.Targets[h.Column].Mask)
	c.begin(0)
	// Fill each chunk with as many whole lanes as fit. A lane that is longer than a chunk is split.
	for lane := range p.LaneCount() {
		first, end := p.Lane(lane)
		first, end = first*c.Each, end*c.Each
		rows := c.count(first, end)
		if len(c.source)+rows > c.Rows {
			c.compute(false)
			c.begin(lane)
		}
		if rows <= c.Rows {
			c.take(first, end, rows)
			continue
		}
		c.longLane(lane, first, end, rows)
		c.begin(lane + 1)
	}
	c.compute(false)
}

// count returns how many of the rows [first, end) have a nonzero weight in the loss. The other rows are never computed,
// so count zeroes their input gradient.
func (c *chunker) count(first, end int) (rows int) {
	dx := c.inputGradient()
	for r := first; r < end; r++ {
		if c.weights[r] != 0 {
			rows++
		} else if dx != nil {
			clear(dx[r*c.In:][:c.In])
		}
	}
	return rows
}

func (c *chunker) inputGradient() []float32 {
	if !c.p.back {
		return nil
	}
	return c.p.DX(0)
}

// begin starts an empty chunk of rows, whose first rows will come from the given lane (slice) of this rank's batch.
func (c *chunker) begin(lane int) {
	c.from, c.source, c.bounds = lane, c.source[:0], append(c.bounds[:0], 0)
}

// take appends rows of the next lane (a slice of the batch) to the current chunk. It adds at most n rows from the range
// [row, end), skipping those with weight 0 in the loss, and returns the row at which to continue.
func (c *chunker) take(row, end, n int) int {
	for ; row < end && n > 0; row++ {
		if c.weights[row] != 0 {
			c.source = append(c.source, row)
			n--
		}
	}
	c.bounds = append(c.bounds, len(c.source))
	return row
}

// longLane computes a lane that has too many rows for one chunk, in chunks of equal size. Its gradient is accumulated
// in floats, and converted to integers only once at the end.
func (c *chunker) longLane(lane, row, end, rows int) {
	chunks := (rows + c.Rows - 1) / c.Rows
	splitLane := c.p.back && (c.p.Grad(0).Int != nil || c.Bias && c.p.Grad(1).Int != nil)
	if splitLane {
		c.p.Engine().Fill(c.laneSums, 0)
	}
	for range chunks {
		c.begin(lane)
		row = c.take(row, end, (rows+chunks-1)/chunks)
		c.compute(splitLane)
	}
	for j := 0; splitLane && j < len(c.Node.ParamIndices); j++ {
		c.p.Engine().AddLane(c.p.Grad(j), lane, c.laneSum(j))
	}
}

// laneSum returns the part of laneSums that holds the gradient of the weight (j is 0) or of the bias (j is 1).
func (c *chunker) laneSum(j int) []float32 {
	if j == 0 {
		return c.laneSums[:c.Out*c.In]
	}
	return c.laneSums[c.Out*c.In:]
}

// compute runs the layer and the loss on the current chunk, and in training also the backward pass. If splitLane is
// set, it adds the parameter gradients to c.laneSums instead of to the step's gradient.
func (c *chunker) compute(splitLane bool) {
	p, rows := c.p, len(c.source)
	if rows == 0 {
		return
	}
	x := p.X(0)
	for i, r := range c.source {
		copy(c.x[i*c.In:][:c.In], x[r*c.In:])
	}
	c.Project(&p.Pass, c.logits, c.x, rows)
	c.score()
	if !p.back {
		return
	}
	if c.Softcap > 0 {
		c.SoftcapBackward(c.dy[:rows*c.Out], c.logits)
	}
	if c.Bias {
		p.Engine().ColSumLanes(c.destination(1, splitLane), c.dy, c.Out, c.bounds)
	}
	c.ProjectLanes(&p.Pass, c.destination(0, splitLane), c.dy, c.x, c.bounds)
	if dx := p.DX(0); dx != nil {
		c.ProjectBackLogits(&p.Pass, c.dx, c.dy, rows)
		for i, r := range c.source {
			copy(dx[r*c.In:][:c.In], c.dx[i*c.In:])
		}
	}
}

// score accumulates the loss and the metrics for the logits of the current chunk. In training it also stores their
// gradient in c.dy.
func (c *chunker) score() {
	p, l, rows := c.p, &c.loss, len(c.source)
	h := &p.E.Plan.Heads[0]
	*l = objective.LossPass{Pass: &p.Pass, X: c.logits[:rows*c.Out], Classes: c.classes[:rows], Loss: l.Loss[:rows], Weight: l.Weight[:rows], Counts: l.Counts[:rows]}
	if p.back {
		l.DX = c.dy[:rows*c.Out]
	}
	for i, r := range c.source {
		l.Classes[i], l.Weight[i], l.Counts[i] = p.Batch.Targets[h.Column].I32[r], c.weights[r], c.weights[r]
	}
	h.Objective.Compute(l)
	objective.WeighGradient(l)
	c.metric = metric.Batch{Logits: l.X, Output: l.X, Cols: c.Out, Classes: l.Classes, Weight: l.Counts, Loss: l.Loss}
	for i, end := range c.bounds[1:] {
		lane := p.Batch.Lanes[c.from+i]
		objective.AddLosses(l, p.E.Step.Sums.Lane(lane)[1:], c.bounds[i], end, p.E.Plan.Terms(h))
		p.E.Step.Sums.AddMetrics(lane, 0, &c.metric, c.bounds[i], end, p.back)
	}
}

// destination returns the accumulator to which the current chunk adds the gradient of the layer's parameter j. If
// splitLane is set, that is the float buffer of a lane that spans several chunks.
func (c *chunker) destination(j int, splitLane bool) *tensor.Grad {
	c.grad = *c.p.Grad(j)
	switch g := &c.grad; {
	case g.Int == nil:
	case splitLane:
		*g = tensor.Grad{Float: c.laneSum(j)}
	case g.Round != nil:
		c.gradRounding, g.Round = *g.Round, &c.gradRounding
		g.Round.Streams = g.Round.Streams[c.from:]
		fallthrough
	default:
		g.Max = g.Max[c.from:]
	}
	return &c.grad
}
