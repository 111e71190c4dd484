package cluster

import "fmt"

// prioritize keeps a job that needs several workers from starving. A job that has started keeps its
// minimum until it ends, so none may start while one of higher priority waits for workers. Running
// jobs may use the free workers meanwhile, because they give them back.
//
// prioritize is called in the order of the queue with the results of choose, and returns those that hold.
func (p *planner) prioritize(j *Job, chosen []Worker, reason string) ([]Worker, string) {
	switch u := p.urgent; {
	case u == nil && chosen == nil && p.awaitsRunning(j):
		p.urgent = j
	case u != nil && chosen != nil && j.Priority < u.Priority && j.Phase != Running:
		return nil, fmt.Sprintf("waiting for %s to start, which has a higher priority and needs %s", u.ID, count(p.need(u), "worker"))
	}
	return chosen, reason
}

// awaitsRunning reports whether j has too few workers, and could start with those of the running
// jobs. Holding workers back would not help a job that waits for anything else.
func (p *planner) awaitsRunning(j *Job) bool {
	if p.need(j) > min(len(p.alive), p.allowed(j)) {
		return false
	}
	workers := p.candidates(j)
	if p.fit(j, nil, workers, 0) != nil || !p.stateless(j) && len(p.holding(j)) == 0 {
		return false
	}
	for _, w := range p.ranked {
		if owner := p.owner[w.ID]; owner != nil && owner != j && p.active[owner.ID] && p.usable(j, w) {
			workers = append(workers, w)
		}
	}
	chosen, _ := p.choose(j, workers) // whether there is a choice does not depend on the order
	return chosen != nil
}
