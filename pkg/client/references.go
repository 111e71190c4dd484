package client

import (
	"cmp"
	"sync"
)

// maxReferences is the number of jobs and searches whose references a client remembers at least.
const maxReferences = 50_000

// references has the references of the jobs and searches that a client has submitted or watched, by their ids.
// With them, its calls fail instead of reaching another job if the cluster goes back in time.
type references struct {
	mu            sync.Mutex // guards what follows
	latest, older map[string]string
}

// put remembers a reference, unless it is empty, as with the coordinators of release 0.6.
func (r *references) put(id, reference string) {
	if reference == "" {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.latest == nil || len(r.latest) == maxReferences {
		r.latest, r.older = map[string]string{}, r.latest
	}
	r.latest[id] = reference
}

// of returns the reference for an id, or else the id.
func (r *references) of(id string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return cmp.Or(r.latest[id], r.older[id], id)
}

// has reports whether an id has a reference.
func (r *references) has(id string) bool { return r.of(id) != id }
