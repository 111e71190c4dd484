package cluster

import (
	"math"
	"slices"
)

// A version of a dataset names one content for ever. So the numbering skips what the state may have given and forgotten:
//
//	after going back in time          all numbers up to the seconds since 2000, also for names that it does not know
//	after forgetting a removed name   all numbers that such a name had
//
// A dataset records what it has skipped. That tells a lost version, which a later backup brings back, from a removed one.

const (
	// skipsDataNumbers is the log version from which on numbers are skipped.
	skipsDataNumbers = 5
	// dataEpoch is the Unix time of the year 2000. Versions are 32-bit integers in the API, which the Unix time exceeds in 2038.
	dataEpoch = 946_684_800
	// maxDataSkip leaves numbers to give if a clock was far ahead.
	maxDataSkip = math.MaxInt32 - 10_000_000
)

// numberRange has the numbers from First to Last, both included.
type numberRange struct {
	First int `json:"first"`
	Last  int `json:"last"`
}

// lastDataNumber returns the highest number that a version of a dataset may ever have had.
func (s *State) lastDataNumber(name string) int {
	last := s.forgottenData
	if d := s.data[name]; d != nil {
		last = d.Last
	}
	if s.Writes(skipsDataNumbers) && s.recovery.Skipped > dataEpoch {
		last = max(last, int(min(s.recovery.Skipped-dataEpoch, maxDataSkip)))
	}
	return last
}

// skipTo raises d.Last.
func (d *DataSet) skipTo(last int) {
	if last > d.Last {
		d.Skipped = append(slices.Clip(d.Skipped), numberRange{d.Last + 1, last})
		d.Last = last
	}
}

// unknown returns the numbers of which d has no record, in ascending order.
func (d *DataSet) unknown() []numberRange {
	return append(slices.Clip(d.Skipped), numberRange{d.Last + 1, math.MaxInt})
}

// knows reports whether d has the version with this number, or has removed it.
func (d *DataSet) knows(number int) bool {
	return !slices.ContainsFunc(d.unknown(), func(r numberRange) bool { return r.First <= number && number <= r.Last })
}

// learnNumbers makes d know the numbers that another record of the dataset knows.
func (d *DataSet) learnNumbers(other *DataSet) {
	last := max(d.Last, other.Last)
	var skipped []numberRange
	for _, a := range d.unknown() {
		for _, b := range other.unknown() {
			both := numberRange{max(a.First, b.First), min(a.Last, b.Last, last)}
			if both.First <= both.Last {
				skipped = append(skipped, both)
			}
		}
	}
	d.Last, d.Skipped = last, skipped
}
