package cluster

import (
	"cmp"
	"container/heap"
	"fmt"
	"slices"
	"time"
)

// preemptAfter is the minimum age of a generation before the job gives workers to others.
const preemptAfter = 5 * time.Second

// byPriority divides jobs that are sorted by priority into runs of the same.
func byPriority(jobs []*Job) (runs [][]*Job) {
	for len(jobs) > 0 {
		n := slices.IndexFunc(jobs, func(j *Job) bool { return j.Priority != jobs[0].Priority })
		if n < 0 {
			n = len(jobs)
		}
		runs, jobs = append(runs, jobs[:n]), jobs[n:]
	}
	return runs
}

// takeTurns reorders the queued jobs of each priority, so that the user who has the fewest workers comes first,
// counting those that their earlier jobs need. Among equals it is the user who was served longest ago.
// Other jobs keep their places.
func (p *planner) takeTurns(queue, all []*Job) {
	served, has, turn := map[string]time.Time{}, map[string]int{}, map[*Job]int{}
	for _, j := range all {
		if last := cmp.Or(j.EndedAt, j.GenerationAt); j.Generation > 0 && last.After(served[j.Owner]) {
			served[j.Owner] = last
		}
	}
	queued := func(j *Job) bool { return j.Phase == Queued && !p.active[j.ID] }
	for _, jobs := range byPriority(queue) {
		var order []*Job
		for _, j := range jobs {
			if queued(j) {
				order, turn[j] = append(order, j), p.busy[j.Owner]+has[j.Owner]
				if n := p.need(j); n <= len(p.alive) {
					has[j.Owner] += n
				}
			}
		}
		slices.SortFunc(order, func(a, b *Job) int {
			return cmp.Or(cmp.Compare(turn[a], turn[b]), served[a.Owner].Compare(served[b.Owner]), cmp.Compare(a.Number, b.Number))
		})
		for i, j := range jobs {
			if queued(j) {
				jobs[i], order = order[0], order[1:]
			}
		}
	}
}

// division is the working state of shares.
type division struct {
	left    int
	jobs    map[string]int // job -> its share
	users   map[string]int // user -> the sum of the shares of their jobs
	rations func(user string) int
}

func (d *division) give(j *Job, n int) {
	d.left -= n
	d.jobs[j.ID] += n
	d.users[j.Owner] += n
}

// shares returns how many workers each job should have. Jobs that run, or have invited workers, keep what they
// need. The others go to the jobs of the highest priority that they are enough for, in equal parts for each user
// and then for each of the user's jobs, and what those cannot use to the jobs of the next priority.
func (p *planner) shares(queue []*Job) map[string]int {
	d := &division{jobs: map[string]int{}, users: map[string]int{}}
	d.rations = func(user string) int { return p.quota(user) - d.users[user] }
	for _, w := range p.ranked {
		if w.Connected {
			d.left++
		}
	}
	for _, j := range queue {
		if p.active[j.ID] && p.need(j) != never {
			d.give(j, p.need(j))
		}
	}
	for _, jobs := range byPriority(queue) {
		for _, j := range jobs {
			if !p.active[j.ID] && d.left > 0 && p.need(j) <= min(d.left, d.rations(j.Owner)) {
				d.give(j, p.need(j))
			}
		}
		if d.left > 0 {
			p.divide(jobs, d)
		}
	}
	return d.jobs
}

// divide gives the workers that are left to jobs of one priority, one by one: to the user with the smallest sum,
// and their job with the smallest share. Among equals, those with more workers now come first, to keep them.
func (p *planner) divide(jobs []*Job, d *division) {
	users, byName := &claims{}, map[string]*claim{}
	for i, j := range jobs {
		if d.jobs[j.ID] == 0 {
			continue
		}
		u := byName[j.Owner]
		if u == nil {
			u = &claim{share: d.users[j.Owner], has: p.busy[j.Owner], place: i}
			byName[j.Owner] = u
			heap.Push(users, u)
		}
		heap.Push(&u.jobs, &claim{share: d.jobs[j.ID], has: len(p.owned[j.ID]), place: i, most: p.most(j)})
	}
	for d.left > 0 && users.Len() > 0 {
		u := (*users)[0]
		if u.jobs.Len() == 0 || d.rations(jobs[u.place].Owner) <= 0 {
			heap.Pop(users)
		} else if c := u.jobs[0]; c.share >= c.most {
			heap.Pop(&u.jobs)
		} else {
			d.give(jobs[c.place], 1)
			u.share, c.share = u.share+1, c.share+1
			heap.Fix(&u.jobs, 0)
			heap.Fix(users, 0)
		}
	}
}

// claim is that of a user or of a job to more workers.
type claim struct {
	share, has, place int
	most              int    // of a job
	jobs              claims // of a user
}

// claims is a heap with the strongest claim on top.
type claims []*claim

func (c claims) Len() int      { return len(c) }
func (c claims) Swap(i, k int) { c[i], c[k] = c[k], c[i] }
func (c claims) Less(i, k int) bool {
	return cmp.Or(c[i].share-c[k].share, c[k].has-c[i].has, c[i].place-c[k].place) < 0
}
func (c *claims) Push(x any) { *c = append(*c, x.(*claim)) }
func (c *claims) Pop() any {
	last := (*c)[len(*c)-1]
	*c = (*c)[:len(*c)-1]
	return last
}

// preemptible lists workers that running jobs give up if j, for which some are free, has fewer than its
// share: jobs of low priority first.
func (p *planner) preemptible(j *Job, free int) (out []Worker) {
	missing := p.share[j.ID] - free
	if missing <= 0 {
		return nil
	}
	room := p.allowed(j) - free // beyond that, only its owner's other jobs can lend workers
	p.donors = slices.DeleteFunc(p.donors, func(from *Job) bool { return len(p.owned[from.ID]) <= p.share[from.ID] })
	for _, from := range slices.Backward(p.donors) {
		most := min(missing, len(p.owned[from.ID])-p.share[from.ID])
		if from.Owner != j.Owner {
			most = min(most, room)
		}
		if from == j || most <= 0 {
			continue
		}
		given := p.spare(from, j, most)
		out, missing = append(out, given...), missing-len(given)
		if from.Owner != j.Owner {
			room -= len(given)
		}
	}
	return out
}

// spare returns up to n workers that a running job can give to another: those that it has only invited, then
// members that hold the other's state, then the slowest. It keeps those that it needs for its memory or its state.
func (p *planner) spare(from, to *Job, n int) (given []Worker) {
	_, giving := p.giving[from.ID]
	rested := giving || p.rested(from, preemptAfter)
	if !rested && len(from.Invited) == 0 {
		return nil
	}
	kept, guests := p.membersAndGuests(from)
	for _, w := range slices.Backward(guests) {
		if len(given) < n && p.usable(to, w) {
			given = append(given, w)
		}
	}
	if !rested || slices.ContainsFunc(kept, func(w Worker) bool { return !w.Connected }) {
		return given
	}
	wanted, others := split(kept, func(w Worker) bool { return p.holds(to, w) })
	kept = append(others, wanted...)
	for i := len(kept) - 1; i >= 0 && len(given) < n; i-- {
		w := kept[i]
		if kept = slices.Delete(kept, i, i+1); p.usable(to, w) && p.suffice(from, kept) {
			given = append(given, w)
		} else {
			kept = append(kept, w)
		}
	}
	return given
}

// take lets running jobs continue without those of their members that j gets.
func (p *planner) take(j *Job, chosen []Worker) {
	var donors []*Job
	taken := map[string]bool{}
	for _, w := range chosen {
		if from := p.owner[w.ID]; from != nil && from != j && p.sound[from.ID] && serves(from, w) {
			if taken[w.ID] = true; !slices.Contains(donors, from) {
				donors = append(donors, from)
			}
		}
	}
	for _, from := range slices.Backward(donors) {
		members, _ := p.membersAndGuests(from)
		given, kept := split(members, func(w Worker) bool { return taken[w.ID] })
		why := "for its share"
		if j.Priority > from.Priority {
			why = "which has a higher priority"
		}
		p.shrink(from, kept, fmt.Sprintf("%s went to %s, %s", names(given), j.ID, why))
		if step := cmp.Or(from.Timing.Step()*time.Duration(max(from.Cost.LocalSteps, 1)), from.Timing.Startup); step >= longStep {
			for _, w := range given {
				p.leaving[w.ID] = 2 * step
			}
		}
	}
}

// shrink starts a generation of the members that j keeps. If it gives workers to several jobs, the first
// decision is amended, so that it changes only once.
func (p *planner) shrink(j *Job, kept []Worker, reason string) {
	first, again := p.giving[j.ID]
	if !again {
		p.giving[j.ID] = len(p.decisions)
		p.start(j, kept, nil, reason)
		return
	}
	p.start(j, kept, nil, p.decisions[first].Reason+"; "+reason)
	last := len(p.decisions) - 1
	p.decisions[first], p.decisions = p.decisions[last], p.decisions[:last]
}
