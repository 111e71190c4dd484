package metric

import (
	"errors"
	"math"
	"slices"
)

// Spearman is the rank correlation between a single output and its target. Tied values get the mean of their ranks. As
// in SciPy, all rows count equally, whatever their weights.
type Spearman struct{}

// Sample implements Ranker. The high half of the sample encodes the output, and the low half the target.
func (Spearman) Sample(b *Batch, row int) Sample {
	y, d := b.compare(row, 0)
	if math.IsNaN(y) {
		return 0
	}
	return ordered(float32(y+d))<<32 | ordered(float32(y))
}

// Of implements Ranker. The result is NaN if the output or the target is constant.
func (Spearman) Of(r Ranking, scratch *Ranking) float64 {
	pairs := append((*scratch)[:0], r...)
	*scratch = pairs
	rankAndSwap(pairs)
	rankAndSwap(pairs)

	var products, outputs, targets float64
	mean := float64(len(pairs) + 1)
	for _, s := range pairs {
		x, y := float64(s>>32)-mean, float64(uint32(s))-mean
		products += float64(x * y)
		outputs += float64(x * x)
		targets += float64(y * y)
	}
	return products / math.Sqrt(outputs*targets)
}

// rankAndSwap replaces the high half of each sample by twice its rank, which is an integer even for a tie, and then
// swaps the halves.
func rankAndSwap(r Ranking) {
	slices.Sort(r)
	for from, to := 0, 0; from < len(r); from = to {
		for to < len(r) && r[to]>>32 == r[from]>>32 {
			to++
		}
		for i := from; i < to; i++ {
			r[i] = r[i]<<32 | Sample(from+to+1)
		}
	}
}

// MaxPairs is the largest number of samples from which the [Summary] of [Spearman] is computed.
const MaxPairs = 1 << 16

// NewSummary implements Ranker.
func (Spearman) NewSummary() Summary { return &subsample{stride: 1, kept: make(Ranking, 0, MaxPairs)} }

// subsample keeps every stride-th sample. Whenever it is full, it drops every second sample and doubles the stride.
type subsample struct {
	stride int32
	skip   int32 // skip is the number of samples to leave out before the next one is kept.
	kept   Ranking
}

func (p *subsample) Reset() { p.stride, p.skip, p.kept = 1, 0, p.kept[:0] }

func (p *subsample) Add(r Ranking) {
	for _, s := range r {
		if p.skip > 0 {
			p.skip--
			continue
		}
		if len(p.kept) == MaxPairs {
			for i := range MaxPairs / 2 {
				p.kept[i] = p.kept[2*i]
			}
			p.stride, p.kept = 2*p.stride, p.kept[:MaxPairs/2]
		}
		p.skip, p.kept = p.stride-1, append(p.kept, s)
	}
}

func (p *subsample) Value() float64 { return Spearman{}.Of(p.kept, new(Ranking)) }

func (p *subsample) Encode(words []int32) []int32 {
	samples := make([]int32, 2*len(p.kept))
	p.kept.Put(samples)
	return slices.Concat(words, []int32{p.stride, p.skip, int32(len(p.kept))}, samples)
}

func (p *subsample) Decode(words []int32) (rest []int32, err error) {
	if len(words) < 3 || words[0] < 1 || uint32(words[2]) > MaxPairs || len(words) < 3+2*int(words[2]) {
		return nil, errors.New("the stored sample of outputs and targets is damaged")
	}
	end := 3 + 2*int(words[2])
	p.stride, p.skip, p.kept = words[0], words[1], p.kept[:0]
	p.kept.Take(words[3:end])
	return words[end:], nil
}
