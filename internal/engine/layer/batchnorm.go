package layer

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// batchNorm normalizes every channel to mean 0 and variance 1 over the batch, and then scales and shifts it:
//
//	x, y, dx, dy  (B, C, plane)      weight, bias, running_…  (C)
//
// By default the statistics cover the global batch, which requires an all-reduce among the workers inside the layer
// (see batchnorm_batch.go). With perLane, each lane (a fixed slice of the global batch) is normalized by its own
// statistics, and the layer needs no all-reduce.
//
// In both modes, the running statistics for inference track the statistics of the global batch.
//
// The activation and a residual sum are fused into this layer, but the layer is not fused into the neighboring
// convolutions. The statistics need the whole batch first, and a residual sum has several readers, so that could only
// save reads from memory. With a batch that fits into the caches, ResNet-50 saves about 3% of a step in this layer.
type batchNorm struct {
	channels, plane int
	epsilon         float32
	momentum        float64
	perLane         bool
	last            bool // last means that the tensors are in channels-last layout.
	act             Activation
	// plusInput means that the layer adds its second input, such as a residual connection, before the activation.
	plusInput bool
}

func batchNormKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "batch_norm", Class: schema.ClassLayer, Shapes: "(c, …) -> (c, …)",
			Summary: "batch normalization: normalizes every channel (axis 0 of a record) to mean 0 and variance 1 over the batch, then applies a trained scale and shift",
			Fields: []schema.Field{
				schema.Number("epsilon", 1e-5, "added to the variance").Over(0),
				schema.Number("momentum", 0.1, "the weight of each new batch in the running statistics, which are used in inference").Over(0).AtMost(1),
				{Name: "over", Type: schema.TypeText, Values: []string{"batch", "lane"}, Summary: "which records the statistics are computed over. " +
					"`batch` uses the whole global batch, like SyncBatchNorm, and costs a small all-reduce per layer and step. `lane` normalizes each lane (slice " +
					"of the batch) separately, without communication. The default is `batch`, or `lane` if the job sets `workers.records` or `local_steps`"},
				affineField(),
			}},
		Fit: fitBatchNorm,
	}
}

func fitBatchNorm(s *Site) Fitted {
	in, ok := s.one("batch_norm")
	if !ok {
		return Fitted{}
	}
	if len(in) == 0 {
		s.Fail("", "batch_norm needs channels, but its input is one number")
		return Fitted{}
	}
	over := s.Text("over")
	if over == "batch" && s.at.InTurns {
		s.Fail("over", "batch_norm with `over: batch` needs the whole batch at once, but workers.records splits it into chunks; remove "+
			"either `over` or workers.records")
	}
	if over == "batch" && s.at.Local {
		s.Fail("over", "batch_norm with `over: batch` needs statistics of the whole batch, but with local_steps the workers train "+
			"separately; remove either `over` or local_steps")
	}
	c := in[:1]
	l := batchNorm{channels: in[0], plane: shapes.Size(in[1:]), epsilon: float32(s.Float("epsilon")), momentum: s.Float("momentum"),
		perLane: over == "lane" || s.at.InTurns || s.at.Local}
	f := Fitted{Layer: l, Out: in,
		Params:  s.normParams(l.channels),
		Buffers: []Buffer{{Name: "running_mean", Shape: c}, {Name: "running_var", Shape: c, Value: 1}},
		// For each lane (slice of the batch), save the channel means, the channel variances, and the number of elements
		// that they were computed from.
		KeepLanes: []int{l.channels, l.channels, 1},
		Work:      6 * l.channels,
	}
	f.Random = f.Params == nil && s.Float(LRFactor) > 0
	if l.perLane {
		f.Words = l.words()
	} else {
		// Add a buffer for the two values per channel that each lane (slice of the batch) contributes to the
		// all-reduce: the mean and variance, or the weight and bias gradients. See batchNorm.terms.
		f.KeepLanes = append(f.KeepLanes, 2*l.channels)
		f.shared, f.summed, f.pooled = l.words(), 2*l.channels, l.words()
	}
	return f
}

// words returns the number of int32 words that encode the statistics of one lane. They hold the mean of every channel,
// the variance of every channel, and the number of elements per channel.
func (l batchNorm) words() int { return 2*l.channels + 1 }

func (l batchNorm) Fuse(a Activation) Layer { l.act = a; return l }

func (l batchNorm) ChannelsLast() Layer { l.last = true; return l }

func (batchNorm) FusesAll() {}

func (l batchNorm) Plus(a Activation) Layer {
	if l.act.Act != tensor.ActNone || l.plusInput {
		return nil
	}
	l.plusInput, l.act = true, a
	return l
}

// Passes implements [Passer]: it reports whether the gradient of the given input may share memory with the output
// gradient DY.
//
// If the layer adds a residual input, that input's gradient equals the gradient before the activation, so it can stay
// in DY. Otherwise the layer overwrites DY with the gradient of its only input, which saves a pass over memory.
func (l batchNorm) Passes(input int) bool { return input == 1 || !l.plusInput }
func (l batchNorm) KeepsDY() bool         { return l.act.Act == tensor.ActNone }

// norm returns the kernel arguments that normalize the records in [from, to) with the mean and variance that are stored
// for this worker's i-th lane (slice of the batch).
func (l batchNorm) norm(p *Pass, i, from, to int) tensor.ChannelNorm {
	n := tensor.ChannelNorm{Channels: l.shape(to - from), Epsilon: l.epsilon, Act: l.act.Act,
		Weight: l.weight(p), Bias: p.normBias(l.work(p, 5)),
		Mean: p.KeepLane(0, i), Variance: p.KeepLane(1, i), X: l.rows(p.X(0), from, to)}
	switch {
	// The residual input is not saved for the backward pass. The backward kernels only check that Plus is set and never
	// read it, so the output Y can stand in for it.
	case l.plusInput && p.X(1) == nil:
		n.Plus = l.rows(p.Y(), from, to)
	case l.plusInput:
		n.Plus = l.rows(p.X(1), from, to)
	}
	return n
}

// work returns the i-th of six temporary vectors in Pass.Work. Each vector has one element per channel.
func (l batchNorm) work(p *Pass, i int) []float32 { return p.Work()[i*l.channels:][:l.channels] }

func (l batchNorm) weight(p *Pass) []float32 { return p.normWeight(l.work(p, 4)) }

func (l batchNorm) shape(rows int) tensor.Channels {
	return tensor.Channels{Rows: rows, Count: l.channels, Plane: l.plane, Last: l.last}
}

func (l batchNorm) Forward(p *Pass) {
	switch {
	case !p.Training():
		l.apply(p)
	case l.perLane:
		for i := range p.LaneCount() {
			if from, to := p.Lane(i); from < to {
				n := l.norm(p, i, from, to)
				p.Engine().ChannelNormForward(l.rows(p.Y(), from, to), n)
				l.encodeLane(p.Words(i), n.Mean, n.Variance, to-from)
			}
		}
	default:
		l.forwardBatch(p)
	}
}

// encodeLane encodes the means, the variances and the element count of one lane as int32 words, so that they can be sent
// to the other workers.
func (l batchNorm) encodeLane(words []int32, mean, variance []float32, records int) {
	for c, v := range variance {
		words[c], words[l.channels+c] = int32(math.Float32bits(mean[c])), int32(math.Float32bits(v))
	}
	words[2*l.channels] = int32(records * l.plane)
}

// poolMoments combines the statistics of all lanes for channel c. It returns the mean, the variance and the number of
// elements of the global batch.
func poolMoments[L interface {
	Lanes() int
	Words(lane int) []int32
}](from L, channels, c int) (mean, variance, count float64) {
	for lane := range from.Lanes() {
		w := from.Words(lane)
		n := float64(w[2*channels])
		count += n
		mean += float64(n * Word32(w[c]))
	}
	mean /= max(count, 1)
	for lane := range from.Lanes() {
		w := from.Words(lane)
		d := Word32(w[c]) - mean
		variance += float64(float64(w[2*channels]) * (Word32(w[channels+c]) + float64(d*d)))
	}
	return mean, variance / max(count, 1), count
}

// Word32 interprets the bits of w as a float32 and returns its value.
func Word32(w int32) float64 { return float64(math.Float32frombits(uint32(w))) }

// apply normalizes the input with the running statistics, as in inference. It folds those statistics into the weight
// and the bias.
func (l batchNorm) apply(p *Pass) {
	n := l.norm(p, 0, 0, p.Rows())
	weight, bias, mean, variance := n.Weight, n.Bias, p.Buffer(0), p.Buffer(1)
	n.Weight, n.Bias, n.Mean, n.Variance, n.Epsilon = l.work(p, 0), l.work(p, 1), l.work(p, 2), l.work(p, 3), 0
	for c := range weight {
		scale := weight[c] / float32(math.Sqrt(float64(variance[c]+l.epsilon)))
		n.Weight[c], n.Bias[c], n.Mean[c], n.Variance[c] = scale, -(float32(mean[c]*scale) - bias[c]), 0, 1
	}
	p.Engine().ChannelNormApply(p.Y(), n)
}

func (l batchNorm) Recomputes(trained bool) bool { return trained }

func (l batchNorm) Recompute(p *Pass) {
	if !l.perLane {
		p.Engine().ChannelNormApply(p.Y(), l.norm(p, 0, 0, p.Rows()))
		return
	}
	for i := range p.LaneCount() {
		from, to := p.Lane(i)
		p.Engine().ChannelNormApply(l.rows(p.Y(), from, to), l.norm(p, i, from, to))
	}
}

func (l batchNorm) Backward(p *Pass) {
	if !p.Training() {
		l.backwardApplied(p)
		return
	}
	if l.perLane {
		l.backwardLanes(p)
	} else {
		l.backwardBatch(p)
	}
	if l.plusInput {
		p.addDY(1)
	}
}

func (l batchNorm) backwardLanes(p *Pass) {
	dx, dw, db := p.DX(0), l.work(p, 0), l.work(p, 1)
	for i := range p.LaneCount() {
		from, to := p.Lane(i)
		if from == to {
			continue
		}
		var into []float32
		if dx != nil {
			into = l.rows(dx, from, to)
		}
		p.Engine().ChannelNormBackward(into, dw, db, l.rows(p.DY(), from, to), l.rows(p.Y(), from, to), l.norm(p, i, from, to))
		p.Engine().AddLane(p.normGrad(0), i, dw)
		p.Engine().AddLane(p.normGrad(1), i, db)
	}
}

// backwardApplied computes the input gradient of a layer that normalized with its running statistics, which are
// constants.
func (l batchNorm) backwardApplied(p *Pass) {
	l.act.backwardInPlace(p, p.DY())
	if l.plusInput {
		p.addDY(1)
	}
	dx := p.DX(0)
	if dx == nil {
		return
	}
	weight, scale, zeros := l.weight(p), l.work(p, 0), l.work(p, 1)
	clear(zeros)
	for c, v := range p.Buffer(1) {
		scale[c] = weight[c] / float32(math.Sqrt(float64(v+l.epsilon)))
	}
	p.Engine().ChannelAffine(dx, p.DY(), scale, zeros, l.shape(p.Rows()))
}

// Commit moves the running statistics towards the mean and the unbiased variance of the batch. The variance of a single
// element is undefined, so a batch with only one element per channel leaves the running statistics unchanged. That can
// happen if the last batch has one record.
func (l batchNorm) Commit(c *CommitPass) {
	mean, variance, momentum := c.Buffer(0), c.Buffer(1), c.momentum(l.momentum)
	for ch := range mean {
		m, v, count := l.committed(c, ch)
		if count < 2 {
			return
		}
		v = float64(v * (count / (count - 1)))
		mean[ch] += float32(momentum * (m - float64(mean[ch])))
		variance[ch] += float32(momentum * (v - float64(variance[ch])))
	}
}

// committed returns the mean, the variance and the number of elements of a channel in the global batch of the step that
// is being committed.
func (l batchNorm) committed(c *CommitPass, channel int) (mean, variance, count float64) {
	if l.perLane {
		return poolMoments(c, l.channels, channel)
	}
	return c.v.Pooled[channel], c.v.Pooled[l.channels+channel], c.v.Pooled[2*l.channels]
}

// rows returns the records in [from, to) of x, or nil if x is nil.
func (l batchNorm) rows(x []float32, from, to int) []float32 {
	if x == nil {
		return nil
	}
	n := l.channels * l.plane
	return x[from*n : to*n]
}
