package nn

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// carried holds the state with which the optimisers of all lanes begin a round: the mean of their
// states at the end of the last one. Optimisers that start afresh need many steps to find out about
// the gradient, and rounds are short.
//
// Running means of the gradient go round as narrow sums, even where those of the moves are not.
// Of the mean squares by which optimisers such as adam divide, only the means over the rows and
// columns of every parameter do, as in Adafactor:
//
//	v[i,j] = row[i] * column[j] / mean of all
type carried struct {
	t     *Trainer
	parts []carriedPart
	means []float32   // of all parts, over all lanes; part of the replicated state
	own   [][]float32 // the same of every local lane at the end of this round

	// The sums of the parts that are not squares, which come first in means.
	ints     []int32
	words    []int32 // packed
	buckets  []Bucket
	bits     int
	rounding tensor.Rounding
}

// carriedPart describes the state that an optimiser keeps in one slot for one parameter.
type carriedPart struct {
	param, slot   int
	square        bool
	at            int // in carried.means
	rows, columns int // for a square; without columns, it is carried as it is
}

// squares reports whether a slot of an optimiser holds mean squares.
func squares(slot string) bool { return slot == "variance" || slot == "square" }

func (p *carriedPart) size() int { return p.rows + p.columns }

func newCarried(t *Trainer, mem *tensor.Arena) *carried {
	c := &carried{t: t, bits: 8}
	size, narrow := 0, 0
	for _, square := range []bool{false, true} {
		for _, j := range t.plan.order {
			p := &t.plan.params[j]
			for s, name := range t.plan.nets[t.plan.nodes[p.node].net].rule.slots() {
				if squares(name) != square {
					continue
				}
				part := carriedPart{param: j, slot: s, square: square, at: size, rows: p.Size()}
				if columns := p.Size() / p.Shape[0]; square && p.Shape[0]+columns < p.Size() {
					part.rows, part.columns = p.Shape[0], columns
				}
				c.parts = append(c.parts, part)
				size += part.size()
			}
		}
		if !square {
			narrow = size
		}
	}
	c.means = mem.Float32(size)
	for range t.grad.maxLanes {
		c.own = append(c.own, mem.Float32(size))
	}
	if t.plan.spec.GradientBits == 4 {
		c.bits = 4
	} else if t.plan.spec.Lanes > math.MaxInt8/fewestLevels {
		c.bits = 16
	}
	c.rounding.Limit = (1<<(c.bits-1) - 1) / t.plan.spec.Lanes
	c.ints, c.words = mem.Int32(narrow), mem.Int32(packedLen(narrow, c.bits))
	for from := 0; from < narrow; from += bucketSize {
		c.buckets = append(c.buckets, Bucket{Int: c.words[from*c.bits/32:][:packedLen(min(bucketSize, narrow-from), c.bits)]})
	}
	return c
}

// slot returns what the current optimiser keeps for a part.
func (c *carried) slot(p *carriedPart) []float32 {
	prm := &c.t.plan.params[p.param]
	n := c.t.plan.nodes[prm.node].net
	return c.t.opt.slots[n][p.slot][prm.offset-c.t.plan.nets[n].begin:][:prm.Size()]
}

// begin lets the optimiser of a lane begin a round.
func (c *carried) begin() {
	for i := range c.parts {
		p := &c.parts[i]
		p.restore(c.slot(p), c.means[p.at:][:p.size()])
	}
}

// end keeps what the optimiser of local lane i has at the end of a round, and writes the largest
// number of every part to largest, as bits.
func (c *carried) end(i int, largest []int32) {
	for k := range c.parts {
		p := &c.parts[k]
		own := c.own[i][p.at:][:p.size()]
		p.reduce(own, c.slot(p))
		top := c.t.grad.eng.MaxAbs(own)
		if !p.square {
			top = c.t.grad.reach(own, c.rounding.Limit)
		}
		largest[k] = int32(math.Float32bits(top))
	}
}

// reduce sets own to what is carried of v.
func (p *carriedPart) reduce(own, v []float32) {
	if p.columns == 0 {
		copy(own, v)
		return
	}
	sums := make([]float64, p.columns)
	for r := range p.rows {
		sum := 0.0
		for k, x := range v[r*p.columns:][:p.columns] {
			sum += float64(x)
			sums[k] += float64(x)
		}
		own[r] = float32(sum / float64(p.columns))
	}
	for k, s := range sums {
		own[p.rows+k] = float32(s / float64(p.rows))
	}
}

// restore does the opposite of reduce.
func (p *carriedPart) restore(v, from []float32) {
	if p.columns == 0 {
		copy(v, from)
		return
	}
	rows, mean := from[:p.rows], 0.0
	for _, x := range rows {
		mean += float64(x) / float64(p.rows)
	}
	if mean == 0 {
		clear(v)
		return
	}
	for i, r := range rows {
		scale := float64(r) / mean
		for k, x := range from[p.rows:] {
			v[i*p.columns+k] = float32(scale * float64(x))
		}
	}
}

// add sums the parts of the local lanes: mean squares into the words given, others into buckets.
func (c *carried) add(r *Replicas, squares []int32) error {
	clear(c.ints)
	clear(squares)
	for k := range c.parts {
		p := &c.parts[k]
		top, err := r.most(len(r.exponents) + k)
		if err != nil {
			return err
		}
		if p.square {
			unit := r.unit(top)
			for i := range r.lanes {
				for e, x := range c.own[i][p.at:][:p.size()] {
					squares[p.at-len(c.ints)+e] += int32(math.RoundToEven(float64(x) / unit))
				}
			}
			continue
		}
		c.rounding.Streams, c.rounding.Base = r.streams[:len(r.lanes)], uint64(len(r.exponents)+k)<<32
		sum := tensor.Grad{Int: c.ints[p.at:][:p.size()], Scale: float32(float64(c.rounding.Limit<<tensor.RoundingBits) / top),
			Max: c.t.grad.maxima[:len(r.lanes)], Round: &c.rounding}
		for i := range r.lanes {
			c.t.grad.eng.AddLane(&sum, i, c.own[i][p.at:][:p.size()])
		}
	}
	for i, b := range c.buckets {
		from := i * bucketSize
		c.t.grad.pack(b.Int, c.ints[from:min(from+bucketSize, len(c.ints))], c.bits)
	}
	return nil
}

// merge computes the means over all lanes from the sums over all ranks.
func (c *carried) merge(r *Replicas, squares []int32) error {
	for i, b := range c.buckets {
		from := i * bucketSize
		c.t.grad.unpack(c.ints[from:min(from+bucketSize, len(c.ints))], b.Int, c.bits)
	}
	for k := range c.parts {
		p := &c.parts[k]
		top, err := r.most(len(r.exponents) + k)
		if err != nil {
			return err
		}
		sums, unit := c.ints, top/float64(c.rounding.Limit)
		at := p.at
		if p.square {
			sums, unit, at = squares, r.unit(top), at-len(c.ints)
		}
		c.t.grad.eng.Dequantise(c.means[p.at:][:p.size()], sums[at:][:p.size()], float32(unit/float64(r.t.plan.spec.Lanes)))
	}
	return nil
}

// forget returns the optimisers to their start.
func (c *carried) forget() { clear(c.means) }

// tensors returns the part of the trainer's State that is carried.
func (c *carried) tensors() []Tensor {
	return slices.DeleteFunc([]Tensor{{Name: "outer.optimizer", Shape: []int{len(c.means)}, F32: c.means}}, func(t Tensor) bool { return len(t.F32) == 0 })
}
