package dataset

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// The thresholds of the warning about records that are also training records.
const (
	minShared         = 0.01 // fraction of the split
	minSharedByChance = 0.05 // the same where inputs can repeat by chance
	sparseInputs      = 100  // possible inputs per training record, from which they hardly do
)

// compareColumns warns of columns whose data are of another kind in the split called name
// than in the training data.
func (s *Summary) compareColumns(name string, p *Part) {
	for _, c := range p.Columns {
		i := slices.IndexFunc(s.Train.Columns, func(t PartColumn) bool { return t.Name == c.Name })
		if i < 0 {
			s.add(name, p.File, "column %q is not in the training set and is left out", c.Name)
			continue
		}
		train := s.Train.Columns[i]
		if train.Low == nil || c.Mean == nil {
			continue
		}
		if span := *train.High - *train.Low; *c.Mean > *train.High+span || *c.Mean < *train.Low-span {
			s.add(name, p.File, "column %q goes from %v to %v, but from %v to %v in the training set; is it in another unit?",
				c.Name, *c.Low, *c.High, *train.Low, *train.High)
		}
	}
}

// compareClasses warns of classes that are trained, but not in the split called name.
func (s *Summary) compareClasses(name string, p *Part, spec Spec) {
	files := spec.Test
	if name == "validation" {
		files = spec.Validation
	}
	for i, c := range s.Train.Classes {
		if c.Count < leastRows || i >= len(p.Classes) || p.Classes[i].Count > 0 {
			continue
		}
		if files.Fraction > 0 && canStratify(spec.Format) {
			s.add(name+".stratify", p.File, "class %q is not in the %s set; set stratify: true", c.Name, name)
			continue
		}
		s.add(name, p.File, "class %q is not in the %s set; add records of it", c.Name, name)
	}
}

// canStratify reports whether a fraction of a format can take the same share of each class.
func canStratify(name string) bool {
	has := func(fields []nn.Field, name string) int {
		return slices.IndexFunc(fields, func(f nn.Field) bool { return f.Name == name })
	}
	for _, f := range formats() {
		if f.Name == name {
			return has(f.Fields[has(f.Fields, "test")].Fields, "stratify") >= 0
		}
	}
	return false
}

// compareRecords warns of records whose inputs a network has seen in training. In a table whose
// columns can express few different rows, some repeat by chance; the warning then needs more
// shared records than the repeats within the training set explain.
func (s *Summary) compareRecords(name string, p *Part, spec Spec) {
	train := s.Train
	shared := p.inputs.in(&train.inputs)
	byChance := train.distinctInputs > 0 && train.distinctInputs < sparseInputs*float64(train.Records) && !maps.Equal(p.inputs.counts, train.inputs.counts)
	if shared < minShared || byChance && (p.Records < leastRows || shared <= minSharedByChance || shared <= 2*train.inputs.repeated()) {
		return
	}
	count := fmt.Sprintf("%.0f", shared*float64(p.Records))
	if p.inputs.limit > 0 || train.inputs.limit > 0 {
		count = "about " + count
	}
	files := spec.Test
	if name == "validation" {
		files = spec.Validation
	}
	remedy := "remove them from one of the sets"
	if files.Fraction > 0 {
		remedy = "remove the duplicates"
	}
	if _, table := spec.Options.(*CSV); table && files.Fraction > 0 && spec.Test.Group+spec.Validation.Group == "" {
		remedy += fmt.Sprintf(", or keep related rows in one split with %s.group: COLUMN", name)
	}
	s.add(name, p.File, "%s of %d %s records (%.0f %%) have the inputs of a training record, so the result will look too good; %s", count, p.Records, name, 100*shared, remedy)
}

// distinctInputs estimates how many different rows the input columns can express.
func (c *csvCoder) distinctInputs() float64 {
	n := 1.0
	for _, col := range c.inputs {
		switch {
		case col.Type == colText:
			return math.Inf(1)
		case col.Type != colNumber:
			n *= float64(len(col.Categories))
		case col.fraction && col.low != col.high:
			n *= float64(col.present)
		default:
			n *= max(min(col.high-col.low+1, float64(col.present)), 1)
		}
	}
	return n
}
