package arrays

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// summary accumulates the statistics of one dataset split. Each array is reported as one column in the split's
// description, a core.Part.
type summary struct {
	part     *core.Part
	encoders []*encoder
	moments  []moments
}

// moments accumulates the range, the mean and the variance of finite numbers. sum and squares are sums of the
// differences from the first number, which avoids a loss of precision.
type moments struct{ count, first, sum, squares, low, high float64 }

func newSummary(p *core.Part, encoders []*encoder, target string) *summary {
	p.Columns = nil
	for _, e := range encoders {
		c := core.PartColumn{Name: e.Name, Type: core.ColNumber, Shape: e.shape}
		if e.Name == "" {
			c.Name, c.Role = target, "target"
		}
		switch e.Role {
		case shard.RoleTokens:
			c.Type = core.ColID
		case shard.RoleClass:
			c.Type = core.ColCategory
		}
		p.Columns = append(p.Columns, c)
	}
	return &summary{p, encoders, make([]moments, len(encoders))}
}

// add adds one record to the statistics. It must be called right after the encoders have stored that record.
func (s *summary) add(values [][]float64) {
	var inputs uint64
	for i, e := range s.encoders {
		if e.Name != "" {
			inputs = inputs*31 + stats.Fingerprint(e.out)
		}
		if e.ids == 0 {
			s.moments[i].add(values[i])
		}
		for _, present := range e.mask {
			s.part.Columns[i].Missing += int64(1 - present)
		}
	}
	core.NotesOf(s.part).Inputs.Add(inputs)
}

func (m *moments) add(values []float64) {
	t := *m
	for _, v := range values {
		switch {
		case math.IsInf(v, -1):
			continue
		case t.count == 0:
			t.first, t.low, t.high = v, v, v
		case v < t.low:
			t.low = v
		case v > t.high:
			t.high = v
		}
		d := v - t.first
		t.count, t.sum, t.squares = t.count+1, t.sum+d, t.squares+float64(d*d)
	}
	*m = t
}

// finish writes the accumulated statistics to the columns of the split's summary.
func (s *summary) finish() {
	for i, m := range s.moments {
		if c, mean := &s.part.Columns[i], m.sum/m.count; m.count > 0 {
			c.Low, c.High, c.Mean = new(m.low), new(m.high), new(m.first+mean)
			c.Deviation = new(math.Sqrt(max(m.squares/m.count-float64(mean*mean), 0)))
		}
	}
}
