package cluster

import (
	"fmt"
	"slices"
)

// Unused says why the running job with this id does not use the workers that are free. It returns "" if none
// are, or if they are about to be invited.
func Unused(s *State, v View, id string) string {
	j := s.jobs[id]
	if j == nil || j.Phase != Running || !v.Settled {
		return ""
	}
	p := newPlanner(s, v)
	free := len(p.owned[""])
	if why := p.unused(j); free == 1 && why != "" {
		return "1 worker stays free: " + why
	} else if free > 1 && why != "" {
		return fmt.Sprintf("%d workers stay free: %s", free, why)
	}
	return ""
}

func (p *planner) unused(j *Job) string {
	own := p.workersOf(j)
	switch {
	case len(own) >= j.Lanes:
		return fmt.Sprintf("the job has %s, and each worker needs one; more lanes change the result", count(j.Lanes, "lane"))
	case len(own) >= j.MaxWorkers:
		return fmt.Sprintf("workers.max is %d", j.MaxWorkers)
	case len(own) >= p.allowed(j):
		return fmt.Sprintf("%s may have %s at once", j.Owner, count(*p.state.limitOf(j.Owner).Workers, "worker"))
	}
	free := p.free(j)
	fast := slices.DeleteFunc(slices.Clone(free), func(w Worker) bool { return p.straggles(j, own, w) })
	all := p.fit(j, own, fast, min(j.maxMembers(), p.allowed(j)))
	small := func(rank int) bool { return capacity(j, p.ranked[rank]) == 0 }
	switch {
	case len(all) > len(own) && p.useful(j, all, len(own)) > len(own):
		return ""
	case len(all) > len(own) && p.staysAlone(j):
		return "the job was measured to be slower on more workers, and tries them again later"
	case len(all) > len(own):
		return "communication would take the time that more workers save: " + p.compare(j, own, all)
	case len(fast) > 0 || slices.ContainsFunc(p.owned[""], small):
		return "too little memory for this job"
	case len(free) == 0 && !slices.ContainsFunc(p.owned[""], func(rank int) bool { return p.welcome(j, p.ranked[rank]) }):
		return "drained, or without the labels that the job requires"
	case len(free) > 0:
		return "the job is faster without such slow workers"
	}
	return "kept out of the job after errors or for a slow network; see the job's log"
}
