package dataset

// secondsEdition is the first edition that reads durations as seconds.
const secondsEdition = 6

// TrainedBy returns s for a model that an edition of lockstep has trained. Records then warn of
// columns that this edition read as other numbers.
func (s Spec) TrainedBy(edition int) Spec {
	old := edition < secondsEdition
	switch o := s.Options.(type) {
	case *CSV:
		c := withOldDurations(*o, old)
		s.Options = &c
	case *Series:
		c := *o
		c.CSV, s.Options = withOldDurations(o.CSV, old), &c
	}
	return s
}
