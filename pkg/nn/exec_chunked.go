package nn

import (
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/metric"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// chunker computes a chunkedHead.
type chunker struct {
	*chunkedHead
	p       *pass
	weights []float32 // of all rows of the batch

	// The current chunk.
	source       []int // for each of its rows, the row in the batch
	from         int   // its first local lane
	bounds       []int // its rows of each lane, from that one on
	x, dx        []float32
	logits, dy   []float32
	classes      []int32
	loss         LossPass
	metric       metric.Batch
	laneSums     []float32 // the gradient of a lane that takes several chunks: weight, then bias
	grad         tensor.Grad
	gradRounding tensor.Rounding
}

// newChunker returns nil if the plan has no chunkedHead.
func newChunker(p *graphPlan, m *workspace) *chunker {
	h := p.chunked
	if h == nil {
		return nil
	}
	rows, lane := p.chunkSizes(m.maxRows, m.train)
	c := &chunker{chunkedHead: h, source: make([]int, 0, rows), bounds: make([]int, 0, m.maxLanes+1), classes: make([]int32, rows),
		x: m.arena.Float32(rows * h.in), logits: m.arena.Float32(rows * h.out), laneSums: m.arena.Float32(lane),
		loss: LossPass{Loss: make([]float32, rows), Weight: make([]float32, rows), Counts: make([]float32, rows)}}
	if m.train {
		c.dx, c.dy = m.arena.Float32(rows*h.in), m.arena.Float32(rows*h.out)
	}
	return c
}

// run adds the loss and the metrics of the batch to the sums. In training it is the backward pass
// of the layer, too.
func (c *chunker) run(p *pass) {
	h := &p.e.plan.heads[0]
	c.p, c.weights = p, p.e.rowWeights(h, p.batch.Targets[h.column].Mask)
	c.begin(0)
	for lane := range p.LaneCount() {
		first, end := p.Lane(lane)
		first, end = first*c.each, end*c.each
		rows := c.count(first, end)
		if len(c.source)+rows > c.rows {
			c.compute(false)
			c.begin(lane)
		}
		if rows <= c.rows {
			c.take(first, end, rows)
			continue
		}
		c.longLane(lane, first, end, rows)
		c.begin(lane + 1)
	}
	c.compute(false)
}

// count returns how many of the rows from first to end have a weight. It clears the gradient of the others.
func (c *chunker) count(first, end int) (rows int) {
	dx := c.inputGradient()
	for r := first; r < end; r++ {
		if c.weights[r] != 0 {
			rows++
		} else if dx != nil {
			clear(dx[r*c.in:][:c.in])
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

// begin starts an empty chunk at a local lane.
func (c *chunker) begin(lane int) {
	c.from, c.source, c.bounds = lane, c.source[:0], append(c.bounds[:0], 0)
}

// take adds at most n rows with a weight to the chunk, as its next lane. It returns the row after them.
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

// longLane computes a lane in chunks of equal size. Its integer gradient is rounded once, at the end.
func (c *chunker) longLane(lane, row, end, rows int) {
	chunks := (rows + c.rows - 1) / c.rows
	apart := c.p.back && (c.p.Grad(0).Int != nil || c.bias && c.p.Grad(1).Int != nil)
	if apart {
		c.p.Engine().Fill(c.laneSums, 0)
	}
	for range chunks {
		c.begin(lane)
		row = c.take(row, end, (rows+chunks-1)/chunks)
		c.compute(apart)
	}
	for j := 0; apart && j < len(c.node.params); j++ {
		c.p.Engine().AddLane(c.p.Grad(j), lane, c.laneSum(j))
	}
}

// laneSum returns the part of laneSums for parameter j.
func (c *chunker) laneSum(j int) []float32 {
	if j == 0 {
		return c.laneSums[:c.out*c.in]
	}
	return c.laneSums[c.out*c.in:]
}

// compute computes the chunk. With apart, the gradients of parameters are added to laneSums.
func (c *chunker) compute(apart bool) {
	p, rows := c.p, len(c.source)
	if rows == 0 {
		return
	}
	x := p.X(0)
	for i, r := range c.source {
		copy(c.x[i*c.in:][:c.in], x[r*c.in:])
	}
	c.project(&p.Pass, c.logits, c.x, rows)
	if c.score(); !p.back {
		return
	}
	if c.bias {
		p.Engine().ColSumLanes(c.destination(1, apart), c.dy, c.out, c.bounds)
	}
	p.Engine().GemmLanes(c.destination(0, apart), c.dy, c.x, c.out, c.in, c.bounds)
	if dx := p.DX(0); dx != nil {
		c.projectBack(&p.Pass, c.dx, c.dy, rows)
		for i, r := range c.source {
			copy(dx[r*c.in:][:c.in], c.dx[i*c.in:])
		}
	}
}

// score adds the loss and the metrics of the logits to the sums and, in training, sets dy.
func (c *chunker) score() {
	p, l, rows := c.p, &c.loss, len(c.source)
	h := &p.e.plan.heads[0]
	*l = LossPass{Pass: &p.Pass, X: c.logits[:rows*c.out], Classes: c.classes[:rows], Loss: l.Loss[:rows], Weight: l.Weight[:rows], Counts: l.Counts[:rows]}
	if p.back {
		l.DX = c.dy[:rows*c.out]
	}
	for i, r := range c.source {
		l.Classes[i], l.Weight[i], l.Counts[i] = p.batch.Targets[h.column].I32[r], c.weights[r], c.weights[r]
	}
	h.loss.Compute(l)
	weighGradient(l)
	c.metric = metric.Batch{Logits: l.X, Output: l.X, Cols: c.out, Classes: l.Classes, Weight: l.Counts, Loss: l.Loss}
	for i, end := range c.bounds[1:] {
		lane := p.batch.Lanes[c.from+i]
		addLosses(l, p.e.step.sums.lane(lane)[1:], c.bounds[i], end, p.e.plan.terms(h))
		p.e.step.sums.addMetrics(lane, 0, &c.metric, c.bounds[i], end, p.back)
	}
}

// destination returns what the lanes of the chunk add the gradient of parameter j to.
func (c *chunker) destination(j int, apart bool) *tensor.Grad {
	c.grad = *c.p.Grad(j)
	switch g := &c.grad; {
	case g.Int == nil:
	case apart:
		*g = tensor.Grad{Float: c.laneSum(j)}
	case g.Round != nil:
		c.gradRounding, g.Round = *g.Round, &c.gradRounding
		g.Round.Streams, g.Round.Deferred = g.Round.Streams[c.from:], after(g.Round.Deferred, c.from)
		fallthrough
	default:
		g.Max = g.Max[c.from:]
	}
	return &c.grad
}
