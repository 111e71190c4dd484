package cluster

import (
	"math"
	"slices"
)

// A version number of a named dataset must always refer to the same content. Numbering therefore skips all numbers that
// the cluster may have assigned and then forgotten:
//
//	after the state has gone back in time   all numbers up to the seconds since the year 2000, even for unknown names
//	after a removed name was forgotten      all numbers that such a name had
//
// Each dataset records the numbers that it has skipped. That distinguishes a lost version, which a later backup may
// bring back, from a version that a user removed.

const (
	// skipsDataNumbers is the first log version in which dataset versions skip numbers that may have been used before.
	skipsDataNumbers = 5
	// dataEpoch is the Unix time of the start of the year 2000. Skipped version numbers count seconds from this time,
	// because versions are 32-bit integers in the API, and the Unix time itself exceeds that range in 2038.
	dataEpoch = 946_684_800
	// maxDataSkip limits how far the version numbering of a dataset may jump ahead. The jump is derived from the clock,
	// so the limit leaves numbers for new versions even if a clock was far in the future.
	maxDataSkip = math.MaxInt32 - 10_000_000
)

// numberRange is the range of numbers from First to Last, inclusive.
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

// skipTo advances the dataset's highest version number to the given number, and records the numbers that it passes over
// as skipped.
func (d *DataSet) skipTo(last int) {
	if last > d.Last {
		d.Skipped = append(slices.Clip(d.Skipped), numberRange{d.Last + 1, last})
		d.Last = last
	}
}

// unknown returns the ranges of version numbers for which the dataset has no record, in ascending order. They consist
// of the numbers that were skipped, and of all numbers above the highest one assigned so far.
func (d *DataSet) unknown() []numberRange {
	return append(slices.Clip(d.Skipped), numberRange{d.Last + 1, math.MaxInt})
}

// knows reports whether d has a record of the given version number: the version either exists or was removed.
func (d *DataSet) knows(number int) bool {
	return !slices.ContainsFunc(d.unknown(), func(r numberRange) bool { return r.First <= number && number <= r.Last })
}

// learnNumbers merges the version numbering of another copy of the dataset into d. A number stays marked as skipped
// only if neither copy has a record of it.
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
