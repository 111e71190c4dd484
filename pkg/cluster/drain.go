package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/labels"
)

// Which workers a job may have at all: those that have its labels, compute its edition, and are not drained.

// Drain takes workers out of service until they are returned, also across their restarts. Their jobs go on elsewhere.
type Drain struct {
	Workers []string `json:"workers"`
	// Return puts them into service again.
	Return bool `json:"return,omitempty"`
}

func (*Drain) kind() string { return "drain" }

func (o *Drain) apply(s *State, _ Command) (string, error) {
	drained := map[string]bool{} // clones of s share the old map
	maps.Copy(drained, s.drained)
	for _, id := range o.Workers {
		if drained[id] = true; o.Return {
			delete(drained, id)
		}
	}
	s.drained = drained
	return "", nil
}

// Drained returns the ids of the workers that are out of service, in ascending order.
func (s *State) Drained() []string { return slices.Sorted(maps.Keys(s.drained)) }

// Serves reports whether a worker with these labels may get the data of a job that requires some.
func (s *State) Serves(worker, has, required string) bool {
	return !s.drained[worker] && labels.Contains(has, required)
}

// requirements is what a job asks of each of its workers, besides memory.
type requirements struct {
	labels  string
	edition uint32
}

// requirements omits an edition that all workers compute, so that it gives the job no advantage (see surplus).
func (p *planner) requirements(j *Job) requirements {
	if j.MinEdition <= p.commonEdition {
		return requirements{labels: j.Labels}
	}
	return requirements{j.Labels, j.MinEdition}
}

// selective reports whether j has any requirements.
func (p *planner) selective(j *Job) bool { return p.requirements(j) != requirements{} }

// exceed reports whether r asks for all that other does, and for more.
func (r requirements) exceed(other requirements) bool {
	return r != other && labels.Contains(r.labels, other.labels) && r.edition >= other.edition
}

func (p *planner) editionOf(j *Job) uint32 { return cmp.Or(j.MinEdition, p.edition) }

func (p *planner) welcome(j *Job, w Worker) bool {
	return w.Edition >= j.MinEdition && p.state.Serves(w.ID, w.Labels, j.Labels)
}

// suitable returns the number of connected workers that are welcome in j.
func (p *planner) suitable(j *Job) int {
	n, known := p.welcomed[p.requirements(j)]
	if !known {
		for _, w := range p.ranked {
			if w.Connected && p.welcome(j, w) {
				n++
			}
		}
		p.welcomed[p.requirements(j)] = n
	}
	return n
}

// unwelcome says which members must leave j and why, or returns "".
func (p *planner) unwelcome(j *Job) string {
	var why []string
	for _, m := range j.Members {
		switch w, alive := p.alive[m.Worker]; {
		case !alive || !serves(j, w) || p.owner[w.ID] != j || p.welcome(j, w):
		case p.state.drained[w.ID]:
			why = append(why, w.ID+" is drained")
		default:
			why = append(why, w.ID+" lacks "+labelsText(j.Labels))
		}
	}
	return strings.Join(why, ", ")
}

// evict lets the members of a running job leave that are no longer welcome. If the others cannot continue, it is suspended.
func (p *planner) evict(j *Job) {
	why := p.unwelcome(j)
	if why == "" {
		return
	}
	members, _ := p.membersAndGuests(j)
	kept, _ := split(members, func(w Worker) bool { return p.welcome(j, w) })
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
	if edition := p.requirements(j).edition; edition != 0 {
		text += fmt.Sprint(" that compute edition ", edition)
	}
	return text
}

// unsuitable says why too few of the workers that are alive may train j, or returns "" if enough may.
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

// outdatedNote names the workers that only their release keeps from j, for the reason of a waiting job, or returns "".
func (p *planner) outdatedNote(j *Job) string {
	if p.requirements(j).edition == 0 {
		return ""
	}

	var ids []string
	for _, w := range p.ranked {
		if w.Edition < j.MinEdition && p.state.Serves(w.ID, w.Labels, j.Labels) {
			ids = append(ids, w.ID)
		}
	}
	if len(ids) == 0 {
		return ""
	}
	return "; too old for this job until upgraded: " + firstNames(ids)
}
