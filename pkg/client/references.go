package client

import (
	"cmp"
	"sync"
)

// maxReferences is the number of jobs and searches whose references a client remembers at least.
const maxReferences = 50_000

// byID remembers a value for the most recent jobs and searches.
type byID[V any] struct {
	mu            sync.Mutex // guards what follows
	latest, older map[string]V
}

func (m *byID[V]) set(id string, value V) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.latest == nil || len(m.latest) == maxReferences {
		m.latest, m.older = map[string]V{}, m.latest
	}
	m.latest[id] = value
}

// get returns the zero value for an unknown id.
func (m *byID[V]) get(id string) V {
	m.mu.Lock()
	defer m.mu.Unlock()
	if value, ok := m.latest[id]; ok {
		return value
	}
	return m.older[id]
}

// references has the references of the jobs and searches that a client has submitted or watched, by their ids.
// With them, its calls fail instead of reaching another job if the cluster goes back in time.
type references struct{ byID[string] }

// put remembers a reference, unless it is empty, as with the coordinators of release 0.6.
func (r *references) put(id, reference string) {
	if reference != "" {
		r.set(id, reference)
	}
}

// of returns the reference for an id, or else the id.
func (r *references) of(id string) string { return cmp.Or(r.get(id), id) }
