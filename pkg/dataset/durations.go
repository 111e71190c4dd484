package dataset

import "github.com/lockstep-ml/lockstep/pkg/dataset/internal/tables"

// secondsEdition is the first edition that reads durations as seconds.
const secondsEdition = 6

// TrainedBy returns s for a model that an edition of lockstep has trained. Records then warn of
// columns that this edition read as other numbers.
func (s Spec) TrainedBy(edition int) Spec {
	old := edition < secondsEdition
	switch o := s.Options.(type) {
	case *CSV:
		c := tables.WithOldDurations(*o, old)
		s.Options = &c
	case *Series:
		c := *o
		c.CSV, s.Options = tables.WithOldDurations(o.CSV, old), &c
	}
	return s
}
