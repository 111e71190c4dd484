package client

import (
	"cmp"
	"sync"
)

// maxReferences bounds the memory that a client uses to remember jobs and searches. The client keeps at least this many
// of the most recent entries, and drops older ones.
const maxReferences = 50_000

// byID is a map of bounded size that is keyed by job or search ID. It keeps at least the maxReferences most recent
// entries.
type byID[V any] struct {
	mu            sync.Mutex // mu guards the fields below.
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

// get returns the value stored for id, or the zero value if there is none.
func (m *byID[V]) get(id string) V {
	m.mu.Lock()
	defer m.mu.Unlock()
	if value, ok := m.latest[id]; ok {
		return value
	}
	return m.older[id]
}

// references maps the IDs of the jobs and searches that a client has submitted or watched to their references. A
// reference is an identifier that, unlike an ID, is not reused after the cluster is restored to an earlier state. Calls
// that use it fail instead of reaching a different job with the same ID.
type references struct{ byID[string] }

// put stores the reference for id. It ignores an empty reference, which is what a failed request yields.
func (r *references) put(id, reference string) {
	if reference != "" {
		r.set(id, reference)
	}
}

// of returns the stored reference for id, or id itself if there is none.
func (r *references) of(id string) string { return cmp.Or(r.get(id), id) }
