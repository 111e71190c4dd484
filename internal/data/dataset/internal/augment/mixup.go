package augment

import (
	"math"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

const mixupName = "mixup"

// mixup blends every record with the next record of its micro-batch, and the last record with the first. Inputs and
// targets are blended with the same weight, and a record always has the larger weight in its own blend. Records are
// sampled in random order, so the next record is a random partner.
type mixup struct{ alpha float64 }

func mixupKind() augmentKind {
	return augmentKind{
		Entry: nn.Entry{Name: mixupName, Summary: "blends each record and its target with another record from the same lane (slice of the batch)",
			Fields: []nn.Field{
				{Name: "alpha", Type: "number", Default: 0.2, Short: true, Above: limit(0), Max: limit(2),
					Summary: "the mixing weight is drawn from the distribution Beta(alpha, alpha), and the other record gets the smaller share. A small " +
						"alpha mixes only slightly, and 1 gives uniformly distributed weights"},
			}},
		fit: func(s *augmentSite) augmenter {
			s.requireFloats(mixupName)
			return mixup{s.Float("alpha")}
		},
	}
}

func (a mixup) apply(m *Workspace) {
	for row := range m.rows {
		m.shares[row] = float32(a.fraction(m.draws, row))
	}
	m.mixNext(m.x)
	m.mixNext(m.y)
	m.mixNext(m.weights)
	each := len(m.classes) / m.rows
	copy(m.others, m.classes[each:])
	copy(m.others[len(m.classes)-each:], m.classes[:each])
}

// mixNext blends every row of the matrix x with the next row, using each record's mixup weight from m.shares. x may be
// empty.
func (m *Workspace) mixNext(x []float32) {
	each := len(x) / m.rows
	first := m.spare[:each]
	copy(first, x)
	for row, share := range m.shares {
		next := first
		if row+1 < m.rows {
			next = x[(row+1)*each : (row+2)*each]
		}
		for i, v := range next {
			at := &x[row*each+i]
			*at = float32(share**at) + float32((1-share)*v)
		}
	}
}

// fraction draws the mixup weight for one row. It samples x from the distribution Beta(alpha, alpha), and returns the
// larger of x and 1-x.
//
// It uses Jöhnk's method: if U and V are uniform and U^(1/a) + V^(1/a) is at most 1, then U^(1/a) / (U^(1/a) + V^(1/a))
// has that distribution.
func (a mixup) fraction(d draws, row int) float64 {
	for i := 0; ; i++ {
		w := d.block(row, i)
		u, v := log(unit(w[0])+0x1p-33)/a.alpha, log(unit(w[1])+0x1p-33)/a.alpha
		if exp(u)+exp(v) <= 1 {
			return 1 / (1 + exp(-math.Abs(u-v)))
		}
	}
}
