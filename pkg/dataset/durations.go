package dataset

// secondsEdition is the first edition that reads durations as seconds.
const secondsEdition = 6

// TrainedBy returns s for a model that an edition of lockstep has trained. Records then warn of
// columns that this edition read as other numbers.
func (s Spec) TrainedBy(edition int) Spec {
	switch o := s.Options.(type) {
	case *CSV:
		c := *o
		c.oldDurations, s.Options = edition < secondsEdition, &c
	case *Series:
		c := *o
		c.oldDurations, s.Options = edition < secondsEdition, &c
	}
	return s
}
