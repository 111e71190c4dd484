package cluster

import "fmt"

// prioritize keeps a job that needs several workers from starving. A job that has started keeps its
// minimum until it ends, so none may start while one of higher priority waits for workers. Running
// jobs may use the free workers meanwhile, because they give them back.
//
// prioritize is called in the order of the queue with the results of choose, and returns those that hold.
func (p *planner) prioritize(j *Job, chosen []Worker, reason string, behind []*Job) ([]Worker, string) {
	switch u := p.urgent; {
	case u == nil && chosen == nil && p.awaitsRunning(j, behind):
		p.urgent = j
	case u != nil && chosen != nil && j.Priority < u.Priority && j.Phase != Running:
		return nil, fmt.Sprintf("waiting for %s to start, which has a higher priority and needs %s", u.ID, count(u.MinWorkers, "worker"))
	}
	return chosen, reason
}

// awaitsRunning reports whether j has too few workers, and could start with those of the running
// jobs. Holding workers back would not help a job that waits for anything else.
func (p *planner) awaitsRunning(j *Job, behind []*Job) bool {
	if j.MinWorkers > min(len(p.alive), p.allowed(j)) {
		return false
	}
	workers := p.candidates(j, behind)
	if len(workers) >= j.MinWorkers {
		return false
	}
	for id, owned := range p.owned {
		if id == "" || id == j.ID || !p.started[id] && p.state.jobs[id].Phase != Running {
			continue
		}
		for _, w := range owned {
			if p.usable(j, w) {
				workers = append(workers, w)
			}
		}
	}
	chosen, _ := p.choose(j, workers, nil) // whether there is a choice does not depend on the order
	return chosen != nil
}
