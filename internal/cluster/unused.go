package cluster

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/perf/placement"
)

// Unused explains why the running job with the given id does not use the cluster's free workers. It returns "" if no
// worker is free, or if the free workers are about to be invited to the job.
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
	case p.waitsForClient(j):
		return "the job is waiting for its client"
	case len(own) >= j.Lanes:
		return fmt.Sprintf("the job has %s, and each worker needs one; more lanes change the result", count(j.Lanes, "lane"))
	case len(own) >= j.MaxWorkers:
		return fmt.Sprintf("workers.max is %d", j.MaxWorkers)
	case len(own) >= p.allowed(j):
		return fmt.Sprintf("%s may have %s at once", j.Owner, count(*p.state.limitOf(j.Owner).Workers, "worker"))
	case len(own) >= j.ceiling(p.now):
		return "the job was measured to be slower on more workers, and tries them again later"
	}
	if free := p.free(j); len(free) > 0 {
		_, source := j.link(p.now, p.clusterLink)
		return p.placementJob(j).Declines(placement.Offer{Members: p.describe(j, own), Others: p.describe(j, free), Most: min(j.maxMembers(), p.allowed(j))}, source)
	}
	return p.unusableReasons(j)
}

// unusableReasons explains why j cannot use any of the free workers. If there are several reasons, it lists a few
// workers for each reason.
func (p *planner) unusableReasons(j *Job) string {
	const maxNames = 5
	byReason := map[string][]Worker{}
	for _, rank := range p.owned[""] {
		why := p.unusable(j, p.ranked[rank])
		byReason[why] = append(byReason[why], p.ranked[rank])
	}

	reasons := slices.Sorted(maps.Keys(byReason))
	if len(reasons) > 1 {
		for i, why := range reasons {
			workers, more := byReason[why], ""
			if len(workers) > maxNames {
				workers, more = workers[:maxNames], fmt.Sprintf(" and %d more", len(workers)-maxNames)
			}
			reasons[i] = names(workers) + more + " (" + why + ")"
		}
	}
	return strings.Join(reasons, "; ")
}

func (p *planner) unusable(j *Job, w Worker) string {
	switch {
	case j.capacity(w) == 0:
		return "too little memory for this job"
	case w.Level < j.MinLevel:
		return "this job needs " + neededRelease(j) + "; upgrade them"
	case !p.eligible(j, w):
		return "drained, or without the labels that the job requires"
	case j.freeCapacity(w) == 0:
		return "other programs leave too little memory for this job"
	}
	return "kept out of the job after errors or deaths, or for slowing it; see the job's log"
}
