package cluster

import (
	"cmp"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/labels"
)

// This file implements the part of Reconcile that merges named datasets.

// dataTrace is a short record of one dataset version. Workers keep these records in case the cluster is restored to an
// older state (see [State.Memo]). For a removed version, the record holds only the number and the time of the removal.
type dataTrace struct {
	Name    string      `json:"name"`
	Version DataVersion `json:"version"`
}

func (v DataVersion) trace(name string) JobTrace {
	return JobTrace{ID: DataRef(name, v.Number), Owner: v.By, SubmittedAt: v.AddedAt}
}

// dataTraces returns records of the most recently added dataset versions. If a dataset's highest-numbered version was
// removed, that number is included too, so that it is never reused.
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

// mergeDataTrace handles a dataset version that a worker remembers. It reserves the version's number, and reports the
// version as lost if the state has forgotten it.
func (m *merger) mergeDataTrace(t dataTrace) {
	if !m.Writes(skipsDataNumbers) {
		return
	}
	v := t.Version
	m.reserveDataNumber(t.Name, v.Number)

	d := cmp.Or(m.data[t.Name], &DataSet{Last: m.forgottenData})
	if v.Root != "" && (!d.knows(v.Number) || m.numberReused(t.Name, v)) {
		m.lose(v.trace(t.Name))
	}
}

// reserveDataNumber marks a dataset version number from a backup or a worker's record as used. The cluster then never
// assigns the number again, even if the leader's clock is behind.
func (m *merger) reserveDataNumber(name string, number int) {
	if m.Writes(skipsDataNumbers) && number > m.lastDataNumber(name) {
		m.last = max(m.last, dataEpoch+uint64(number))
		m.markWentBack()
	}
}

// numberReused takes a dataset version from a backup or another source. It reports whether the state has since given
// the same version number to different files.
func (s *State) numberReused(name string, v DataVersion) bool {
	own, err := s.DataVersion(name, v.Number)
	return err == nil && own.Root != v.Root
}

// mergeData merges a dataset's record from a backup or a former coordinator into the state, and adds the versions that
// the state has forgotten.
func (m *merger) mergeData(other *DataSet) {
	m.reserveDataNumber(other.Name, other.Last)

	d := DataSet{Name: other.Name}
	switch own := m.data[d.Name]; {
	case own == nil:
	case !m.op.Replace || len(own.Versions) > 0:
		d = *own
	// The restore undoes the removal of the dataset, but its old version numbers must not be reused.
	case m.Writes(skipsDataNumbers):
		d.skipTo(own.Last)
	}

	for _, v := range other.Versions {
		if !d.knows(v.Number) {
			m.regainVersion(&d, v)
		} else if m.numberReused(d.Name, v) {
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

	// The state and the merged record may require different worker labels for the dataset. Require all of them, so that
	// the data stay private in case of doubt.
	if all := labels.Union(d.Labels, other.Labels); all != d.Labels {
		(&AddData{Name: d.Name, Labels: &all}).relabel(m.State)
	}
}

// regainVersion adds a version that the state had forgotten back to the dataset d, and records that for the operator.
func (m *merger) regainVersion(d *DataSet, v DataVersion) {
	m.markWentBack()
	m.found.Data = append(m.found.Data, DataRef(d.Name, v.Number))
	d.Versions = append(slices.Clip(d.Versions), v)
	slices.SortFunc(d.Versions, func(a, b DataVersion) int { return cmp.Compare(a.Number, b.Number) })

	if m.Writes(skipsDataNumbers) {
		m.unlose(v.trace(d.Name))
	}
}
