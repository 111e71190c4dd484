package cluster

import (
	"cmp"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/labels"
)

// How a Reconcile adds named datasets.

// dataTrace records a version of a dataset in a Memo. A removed version has only its number.
type dataTrace struct {
	Name    string      `json:"name"`
	Version DataVersion `json:"version"`
}

func (v DataVersion) trace(name string) JobTrace {
	return JobTrace{ID: DataRef(name, v.Number), Owner: v.By, SubmittedAt: v.AddedAt}
}

// dataTraces returns the versions that were added last, and the highest numbers of datasets that no longer have that version.
func (s *State) dataTraces() []dataTrace {
	var present, removed []dataTrace
	for _, d := range s.allData() {
		for _, v := range d.Versions {
			present = append(present, dataTrace{d.Name, v})
		}
		if _, err := s.DataVersion(d.Name, d.Last); err != nil {
			removed = append(removed, dataTrace{d.Name, DataVersion{Number: d.Last, AddedAt: d.RemovedAt}})
		}
	}

	latest := func(all []dataTrace) []dataTrace {
		slices.SortStableFunc(all, func(a, b dataTrace) int { return a.Version.AddedAt.Compare(b.Version.AddedAt) })
		return tail(all, memoJobs)
	}
	return slices.Concat(latest(present), latest(removed))
}

// mergeDataTrace records a version as lost if the state has forgotten it.
func (m *merger) mergeDataTrace(t dataTrace) {
	if !m.Writes(skipsDataNumbers) {
		return
	}
	v := t.Version
	m.reserveDataNumber(t.Name, v.Number)

	d := cmp.Or(m.data[t.Name], &DataSet{Last: m.forgottenData})
	if v.Root != "" && (!d.knows(v.Number) || m.givenAgain(t.Name, v)) {
		m.lose(v.trace(t.Name))
	}
}

// reserveDataNumber keeps the state from giving a number that the source has given, even if the clock is behind.
func (m *merger) reserveDataNumber(name string, number int) {
	if m.Writes(skipsDataNumbers) && number > m.lastDataNumber(name) {
		m.last = max(m.last, dataEpoch+uint64(number))
		m.forgot()
	}
}

// givenAgain reports whether the state has other files under the number of v.
func (s *State) givenAgain(name string, v DataVersion) bool {
	own, err := s.DataVersion(name, v.Number)
	return err == nil && own.Root != v.Root
}

// mergeData adds the versions of a dataset that the state has forgotten.
func (m *merger) mergeData(other *DataSet) {
	m.reserveDataNumber(other.Name, other.Last)

	d := DataSet{Name: other.Name}
	switch own := m.data[d.Name]; {
	case own == nil:
	case !m.op.Replace || len(own.Versions) > 0:
		d = *own
	case m.Writes(skipsDataNumbers): // its removal is undone, but its numbers stay used
		d.skipTo(own.Last)
	}

	for _, v := range other.Versions {
		if !d.knows(v.Number) {
			m.regainVersion(&d, v)
		} else if m.givenAgain(d.Name, v) {
			m.lose(v.trace(d.Name))
		}
	}

	if len(d.Versions) > 0 {
		d.RemovedAt = time.Time{}
	} else if other.Last > d.Last {
		d.RemovedAt = other.RemovedAt
	}
	d.learnNumbers(other)
	m.data[d.Name] = &d

	if all := labels.Union(d.Labels, other.Labels); all != d.Labels { // in doubt the data stay private
		(&AddData{Name: d.Name, Labels: &all}).relabel(m.State)
	}
}

// regainVersion adds a forgotten version to d.
func (m *merger) regainVersion(d *DataSet, v DataVersion) {
	m.forgot()
	m.found.Data = append(m.found.Data, DataRef(d.Name, v.Number))
	d.Versions = append(slices.Clip(d.Versions), v)
	slices.SortFunc(d.Versions, func(a, b DataVersion) int { return cmp.Compare(a.Number, b.Number) })

	if m.Writes(skipsDataNumbers) {
		m.unlose(v.trace(d.Name))
	}
}
