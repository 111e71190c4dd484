package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// preemptAfter is the minimum age of a generation before the job gives workers to others. Each change
// costs it a few tenths of a second.
const preemptAfter = 5 * time.Second

// shares returns how many workers each job should have. Running jobs keep their minimum. The others
// go to the jobs of the highest priority that they are enough for, in equal parts, and what those
// cannot use to the jobs of the next priority.
func (p *planner) shares(queue []*Job) map[string]int {
	left := 0
	for _, w := range p.alive {
		if w.Connected {
			left++
		}
	}
	out := map[string]int{}
	p.applyQuotas(queue)
	for _, j := range queue {
		if j.Phase == Running {
			out[j.ID] = j.MinWorkers
			left -= j.MinWorkers
			p.rations[j.Owner] -= j.MinWorkers
		}
	}
	for len(queue) > 0 {
		n := slices.IndexFunc(queue, func(j *Job) bool { return j.Priority < queue[0].Priority })
		if n < 0 {
			n = len(queue)
		}
		left = p.divide(queue[:n], left, out)
		queue = queue[n:]
	}
	return out
}

// divide gives workers to jobs of one priority, and returns how many are left.
func (p *planner) divide(jobs []*Job, left int, out map[string]int) int {
	for _, j := range jobs {
		if j.Phase != Running && !j.Phase.Ended() && j.MinWorkers <= min(left, p.rations[j.Owner]) {
			out[j.ID] = j.MinWorkers
			left -= j.MinWorkers
			p.rations[j.Owner] -= j.MinWorkers
		}
	}
	// Those with the smallest share get one more, until none can use it. If several have the same
	// share, those with more members now come first, to keep them.
	open := slices.Clone(jobs)
	slices.SortStableFunc(open, func(a, b *Job) int { return cmp.Compare(len(b.Members), len(a.Members)) })
	for {
		open = slices.DeleteFunc(open, func(j *Job) bool { n, ok := out[j.ID]; return !ok || n >= j.maxMembers() || p.rations[j.Owner] <= 0 })
		if len(open) == 0 || left <= 0 {
			break
		}
		least := out[slices.MinFunc(open, func(a, b *Job) int { return cmp.Compare(out[a.ID], out[b.ID]) }).ID]
		for _, j := range open {
			if out[j.ID] == least && left > 0 && p.rations[j.Owner] > 0 {
				out[j.ID]++
				left--
				p.rations[j.Owner]--
			}
		}
	}
	return left
}

// preemptible lists workers that running jobs give up if j, for which some are free, has fewer than its
// share: jobs of low priority first.
func (p *planner) preemptible(j *Job, free int) []Worker {
	missing := p.share[j.ID] - free
	if missing <= 0 {
		return nil
	}
	var out []Worker
	room := p.allowed(j) - free // beyond that, only its owner's other jobs can lend workers
	for _, from := range slices.Backward(p.intact) {
		if from == j || p.started[from.ID] || p.since(from.GenerationAt) < preemptAfter || !p.due(from) {
			continue
		}
		most := min(missing, len(from.Members)-p.share[from.ID])
		if from.Owner != j.Owner {
			most = min(most, room)
		}
		var kept, given []Worker
		for _, m := range slices.Backward(from.Members) {
			w := p.alive[m.Worker]
			if len(given) < most && p.usable(j, w) {
				given = append(given, w)
			} else {
				kept = append(kept, w)
			}
		}
		alone := from.Floor() != nil && !slices.ContainsFunc(kept, func(w Worker) bool { return p.holds(from, w) })
		if !alone && !slices.ContainsFunc(kept, func(w Worker) bool { return !w.Connected }) {
			out = append(out, given...)
			missing -= len(given)
			if from.Owner != j.Owner {
				room -= len(given)
			}
		}
	}
	return out
}

// take lets running jobs continue without those of the workers that j gets.
func (p *planner) take(j *Job, chosen []Worker) {
	if !slices.ContainsFunc(chosen, func(w Worker) bool { return p.owner[w.ID] != "" && p.owner[w.ID] != j.ID }) {
		return
	}
	for _, from := range p.intact {
		var kept []Worker
		var given []string
		for _, m := range from.Members {
			if slices.ContainsFunc(chosen, func(w Worker) bool { return w.ID == m.Worker }) {
				given = append(given, m.Worker)
			} else {
				kept = append(kept, p.alive[m.Worker])
			}
		}
		if from == j || len(given) == 0 || p.started[from.ID] {
			continue
		}
		why := "for its share"
		if j.Priority > from.Priority {
			why = "which has a higher priority"
		}
		p.start(from, kept, nil, fmt.Sprintf("%s went to %s, %s", strings.Join(given, ", "), j.ID, why))
	}
}

// wanted reports whether another running job that was just started or changed will take the free
// worker for its share.
func (p *planner) wanted(w Worker, by *Job) bool {
	return slices.ContainsFunc(p.intact, func(j *Job) bool {
		return j != by && len(j.Members) < p.share[j.ID] && p.since(j.GenerationAt) < 2*growAfter && p.usable(j, w)
	})
}
