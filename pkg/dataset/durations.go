package dataset

import "slices"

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

// warnOfDurations adds a warning to the current row, once for each column of durations that an older model reads.
func (c *rowEncoder) warnOfDurations() {
	if !c.opts.oldDurations {
		return
	}
	for _, name := range c.rows.Durations() {
		if slices.Contains(c.durations, name) {
			continue
		}
		c.durations = append(c.durations, name)
		columns := slices.Concat(c.inputs, c.targets)
		if i := slices.IndexFunc(columns, func(col csvColumn) bool { return col.Name == name }); i >= 0 {
			c.warnRow(&columns[i], "its durations are read as seconds, but the release that trained the model read them in the unit of the file, "+
				"such as nanoseconds or days; train the model again, or give plain numbers in the unit of its training data")
		}
	}
}
