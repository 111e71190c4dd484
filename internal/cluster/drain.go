package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/base/labels"
)

// This file determines which workers are eligible for a job. A worker is eligible if it has the job's labels, supports
// the job's feature level, and is not drained.

// Drain takes workers out of service until a later Drain returns them, even if they restart in between. Their jobs
// continue on other workers.
type Drain struct {
	Workers []string `json:"workers"`
	// Return puts the workers back into service instead.
	Return bool `json:"return,omitempty"`
}

func (*Drain) kind() string { return "drain" }

func (o *Drain) apply(s *State, _ Command) (string, error) {
	drained := map[string]bool{} // Build a new map, because clones of s share the old one.
	maps.Copy(drained, s.drained)
	for _, id := range o.Workers {
		drained[id] = true
		if o.Return {
			delete(drained, id)
		}
	}
	s.drained = drained
	return "", nil
}

// Drained returns the ids of the workers that are out of service, in ascending order.
func (s *State) Drained() []string { return slices.Sorted(maps.Keys(s.drained)) }

// Serves reports whether a worker may receive the data of a job. The worker must not be drained, and must have all
// labels that the job requires. The arguments are the worker's id, the worker's labels and the job's required labels.
func (s *State) Serves(worker, has, required string) bool {
	return !s.drained[worker] && labels.Contains(has, required)
}

// requirements holds what a job requires of each of its workers, apart from memory.
type requirements struct {
	labels string
	level  uint32
}

// requirements returns the labels and the feature level that a job requires of its workers.
//
// The level is left out if all workers have it. A job with stricter requirements may take extra workers from other
// jobs (see surplus), so a requirement that every worker meets must not count.
func (p *planner) requirements(j *Job) requirements {
	if j.MinLevel <= p.commonLevel {
		return requirements{labels: j.Labels}
	}
	return requirements{j.Labels, j.MinLevel}
}

// selective reports whether j can use only some of the workers, because it requires labels or a newer release.
func (p *planner) selective(j *Job) bool { return p.requirements(j) != requirements{} }

// exceed reports whether r is strictly more demanding than another set of worker requirements: r includes all of them,
// and adds at least one.
func (r requirements) exceed(other requirements) bool {
	return r != other && labels.Contains(r.labels, other.labels) && r.level >= other.level
}

// editionOf returns the value of Job.Edition for the next generation of j. Leaders of all releases must agree on it,
// because a change is reported as a change of the numerics.
func (p *planner) editionOf(j *Job) uint32 { return cmp.Or(j.MinLevel, p.edition) }

// eligible reports whether worker w is eligible for j: it has the job's feature level and labels, and
// is not drained.
func (p *planner) eligible(j *Job, w Worker) bool {
	return w.Level >= j.MinLevel && p.state.Serves(w.ID, w.Labels, j.Labels)
}

// suitable returns the number of connected workers, busy or free, that have the job's labels and feature level,
// and are not drained.
func (p *planner) suitable(j *Job) int {
	n, known := p.suitableCounts[p.requirements(j)]
	if !known {
		for _, w := range p.ranked {
			if w.Connected && p.eligible(j, w) {
				n++
			}
		}
		p.suitableCounts[p.requirements(j)] = n
	}
	return n
}

// ineligibleMembers returns a message about the members that must leave j because they are drained or lack its labels.
// It returns "" if there are none.
func (p *planner) ineligibleMembers(j *Job) string {
	var why []string
	for _, m := range j.Members {
		switch w, alive := p.alive[m.Worker]; {
		case !alive || !isMember(j, w) || p.owner[w.ID] != j || p.eligible(j, w):
		case p.state.drained[w.ID]:
			why = append(why, w.ID+" is drained")
		default:
			why = append(why, w.ID+" lacks "+labelsText(j.Labels))
		}
	}
	return strings.Join(why, ", ")
}

// evict removes those members from a running job that are drained or lack its labels. If the remaining members cannot
// continue alone, it suspends the job.
func (p *planner) evict(j *Job) {
	why := p.ineligibleMembers(j)
	if why == "" {
		return
	}
	members, _ := p.membersAndGuests(j)
	kept, _ := split(members, func(w Worker) bool { return p.eligible(j, w) })
	if p.suffice(j, kept) && advanced(j, kept, members) {
		p.shrink(j, kept, why)
	} else {
		p.suspend(j, "because "+why)
	}
}

func labelsText(set string) string {
	if strings.Contains(set, ",") {
		return "the labels " + set
	}
	return "the label " + set
}

func (p *planner) waitingForWorkers(j *Job) string {
	text := "waiting for workers"
	if j.Labels != "" {
		text += " with " + labelsText(j.Labels)
	}
	if p.requirements(j).level != 0 {
		text += " that run " + neededRelease(j)
	}
	return text
}

// neededRelease describes the releases whose workers can train j.
func neededRelease(j *Job) string {
	return "lockstep " + buildinfo.ReleaseOfLevel(int(j.MinLevel)) + " or later"
}

// unsuitable returns a message for the user if a job cannot run because too many of the live workers lack its labels or
// are drained. Otherwise it returns "".
func (p *planner) unsuitable(j *Job) string {
	if !p.selective(j) && len(p.state.drained) == 0 || p.suitable(j) >= j.MinWorkers {
		return ""
	}
	labelled, _ := split(p.ranked, func(w Worker) bool { return labels.Contains(w.Labels, j.Labels) })
	drained, _ := split(labelled, func(w Worker) bool { return p.state.drained[w.ID] })
	switch {
	case len(labelled) < j.MinWorkers && j.Labels != "":
		return fmt.Sprintf("%s: %d needed, %d alive; start workers with --label %s", p.waitingForWorkers(j), j.MinWorkers, len(labelled), j.Labels)
	case len(drained) > 0:
		return fmt.Sprintf("%s: %d needed, %d in service; drained: %s; an administrator can return them (lockstep cluster undrain)",
			p.waitingForWorkers(j), j.MinWorkers, len(labelled)-len(drained), names(drained))
	}
	return ""
}

// outdatedNote returns a suffix for the status message of a waiting job. It lists the workers that j could use if they
// ran a newer release, and is "" if there are none.
func (p *planner) outdatedNote(j *Job) string {
	if p.requirements(j).level == 0 {
		return ""
	}

	var ids []string
	for _, w := range p.ranked {
		if w.Level < j.MinLevel && p.state.Serves(w.ID, w.Labels, j.Labels) {
			ids = append(ids, w.ID)
		}
	}
	if len(ids) == 0 {
		return ""
	}
	return "; too old for this job until upgraded: " + firstNames(ids)
}
