package layer

import "github.com/lockstep-ml/lockstep/pkg/tensor"

// laneTermsBatch computes each local lane's contribution to batch normalization: its moments in the forward pass, or
// its parameter gradients in the backward pass. It implements tensor.Tasks with one task per lane.
type laneTermsBatch struct {
	batchNorm
	p    *Pass
	all  tensor.ChannelNorm // all holds the arguments of the normalization kernel for all records of this worker.
	back bool               // back selects the backward pass, which computes gradients instead of moments.
}

// normWork is the cost of processing one element, expressed in multiply-adds. It is used to decide whether to use threads.
const normWork = 16

// laneTerms computes the per-channel means and variances of each of this worker's lanes (slices of the batch). In the
// backward pass, which the last argument selects, it computes each lane's parameter gradients instead.
func (l batchNorm) laneTerms(p *Pass, back bool) {
	b, eng, lanes := &p.v.Room.laneTerms, p.Engine(), p.LaneCount()
	*b = laneTermsBatch{l, p, l.norm(p, 0, 0, p.Rows()), back}
	switch terms, pixels := p.v.Node.KeepLanes[3], b.all.Last && b.all.Plane > 1; {
	case pixels && back:
		eng.ChannelNormSumsLanes(terms, p.DY(), p.Y(), b.all, p.LaneRows(1))
	case pixels:
		eng.ChannelMomentsLanes(terms, b.all.X, b.all.Channels, p.LaneRows(1))
	// With channels-first images, each thread takes whole lanes if that keeps most threads busy.
	case 4*lanes >= 3*((lanes+eng.Threads()-1)/eng.Threads())*eng.Threads():
		eng.Parallel(b, lanes, normWork*b.Traffic()/4)
	default:
		for task := range lanes {
			b.Run(eng, task)
		}
	}
}

// Traffic returns the number of bytes that the pass reads, for the estimate in tensor.Engine.Traffic.
func (b *laneTermsBatch) Traffic() int {
	if b.back {
		return 8 * len(b.all.X)
	}
	return 4 * len(b.all.X)
}

// Run implements tensor.Tasks. The lanes are processed in reverse order, because the last lane is still in the CPU
// cache.
func (b *laneTermsBatch) Run(eng *tensor.Engine, task int) {
	p, n, lane := b.p, b.all, b.p.LaneCount()-1-task
	from, to := p.Lane(lane)
	if from == to {
		return
	}
	n.Channels, n.X, n.Plus = b.shape(to-from), b.rows(n.X, from, to), b.rows(n.Plus, from, to)
	first, second := b.terms(p, lane)
	if b.back {
		eng.ChannelNormSums(first, second, b.rows(p.DY(), from, to), b.rows(p.Y(), from, to), n)
	} else {
		eng.ChannelMoments(first, second, n.X, n.Channels)
	}
}

// termsBatch adds the per-channel values of the local lanes to the fixed-point sums that the workers all-reduce. It
// implements tensor.Tasks, and each task handles termsChannels channels.
type termsBatch struct {
	batchNorm
	p       *Pass
	sums    fixedSums
	moments bool // moments means that the values are means and variances, not gradients.
}

// termsChannels is the number of channels per task. termsWork is the cost of adding one channel of one lane, expressed
// in multiply-adds.
const termsChannels, termsWork = 16, 1 << 11

func (l batchNorm) addTerms(p *Pass, sums fixedSums, moments bool) {
	b := &p.v.Room.terms
	*b = termsBatch{l, p, sums, moments}
	p.Engine().Parallel(b, (l.channels+termsChannels-1)/termsChannels, termsWork*l.channels*p.LaneCount())
}

// Run implements tensor.Tasks.
func (b *termsBatch) Run(_ *tensor.Engine, task int) {
	for i := range b.p.LaneCount() {
		from, to := b.p.Lane(i)
		first, second := b.terms(b.p, i)
		for c := task * termsChannels; c < min((task+1)*termsChannels, b.channels) && from < to; c++ {
			x, y := float64(first[c]), float64(second[c])
			if n := float64(to - from); b.moments {
				x, y = float64(n*x), float64(n*(y+float64(x*x)))
			}
			b.sums.add(c, x)
			b.sums.add(b.channels+c, y)
		}
	}
}
