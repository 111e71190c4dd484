package layer

import "github.com/lockstep-ml/lockstep/pkg/tensor"

// laneTermsBatch computes the terms of the local lanes of a batchNorm as tensor.Tasks, one for each lane.
type laneTermsBatch struct {
	batchNorm
	p    *Pass
	all  tensor.ChannelNorm // of all records
	back bool               // the terms are gradients, not moments
}

const (
	// normWork is the number of multiply-adds that take as long as the terms take for an element.
	normWork = 16
	// Threads divide a channels-last image so badly that they rather take whole lanes if there are this many.
	minWholeLanes = 8
)

// laneTerms computes the terms of all local lanes. Threads take whole lanes if that keeps most of them busy.
func (l batchNorm) laneTerms(p *Pass, back bool) {
	b, eng, lanes := &p.v.Room.laneTerms, p.Engine(), p.LaneCount()
	*b = laneTermsBatch{l, p, l.norm(p, 0, 0, p.Rows()), back}
	whole := 4*lanes >= 3*((lanes+eng.Threads()-1)/eng.Threads())*eng.Threads()
	if l.last { // an image for each thread is best, since it stays in the cache for the second pass
		whole = p.Rows() < lanes*eng.Threads() && (whole || lanes >= minWholeLanes)
	}
	if whole {
		eng.Parallel(b, lanes, normWork*b.Traffic()/4)
		return
	}
	for task := range lanes {
		b.Run(eng, task)
	}
}

// Traffic returns the bytes of the pass: see tensor.Engine.Traffic.
func (b *laneTermsBatch) Traffic() int {
	if b.back {
		return 8 * len(b.all.X)
	}
	return 4 * len(b.all.X)
}

// Run implements tensor.Tasks. The last lane comes first, because it is in the cache.
func (b *laneTermsBatch) Run(eng *tensor.Engine, task int) {
	p, n, lane := b.p, b.all, b.p.LaneCount()-1-task
	from, to := p.Lane(lane)
	if from == to {
		return
	}
	n.Channels, n.X, n.Plus = b.shape(to-from), b.rows(n.X, from, to), b.rows(n.Plus, from, to)
	if first, second := b.terms(p, lane); b.back {
		eng.ChannelNormSums(first, second, b.rows(p.DY(), from, to), b.rows(p.Y(), from, to), n)
	} else {
		eng.ChannelMoments(first, second, n.X, n.Channels)
	}
}

// termsBatch adds the terms of the local lanes to sums, as tensor.Tasks. A task has termsChannels channels.
type termsBatch struct {
	batchNorm
	p       *Pass
	sums    fixedSums
	moments bool // the terms are means and variances
}

// termsWork is the number of multiply-adds that take as long as adding the terms of a channel.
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
