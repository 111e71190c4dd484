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

// division is the working state of shares.
type division struct {
	left  int
	jobs  map[string]int       // job -> its share
	users map[string]int       // user -> the sum of the shares of their jobs
	alike map[requirements]int // the sum of the shares of the jobs that have these
}

func (p *planner) allot(j *Job, n int, d *division) {
	d.left -= n
	d.jobs[j.ID] += n
	d.users[j.Owner] += n
	d.alike[p.requirements(j)] += n
}

// available returns how many more workers j can get in a division.
func (p *planner) available(j *Job, d *division) int {
	return min(d.left, p.quota(j.Owner)-d.users[j.Owner], p.suitable(j)-d.alike[p.requirements(j)])
}

// shares returns how many workers each job should have, whichever jobs run now. Overdue jobs get what they
// need. The other workers go to the jobs of the highest priority that they are enough for, in equal parts for each user
// and then for each of the user's jobs, and what those cannot use to the jobs of the next priority.
func (p *planner) shares(queue []*Job) map[string]int {
	d := &division{left: p.suitable(&Job{}), jobs: map[string]int{}, users: map[string]int{}, alike: map[requirements]int{}}
	jobs := slices.DeleteFunc(slices.Clone(queue), func(j *Job) bool { return !p.standings[j].feasible || j.Turn.Saving })
	for _, j := range jobs {
		if p.standings[j].overdue && p.need(j) <= p.available(j, d) {
			p.allot(j, p.need(j), d)
		}
	}
	slices.SortStableFunc(jobs, p.byPriority)
	for len(jobs) > 0 && d.left > 0 {
		n := 1
		for n < len(jobs) && p.byPriority(jobs[0], jobs[n]) == 0 {
			n++
		}
		p.divide(jobs[:n], d)
		jobs = jobs[n:]
	}
	return d.jobs
}

// divide gives the workers that are left to jobs of one priority, one by one to the user with the smallest sum: for
// their next job, and once those have what they need for the one with the smallest share.
func (p *planner) divide(jobs []*Job, d *division) {
	users := p.claimsOf(jobs, d)
	for d.left > 0 && users.Len() > 0 {
		u := users[0]
		switch {
		case len(u.pending) > 0:
			j := u.pending[0]
			if n := p.need(j); n <= p.available(j, d) && users.allow(u, n, d.left) {
				p.allot(j, n, d)
				heap.Push(&u.jobs, p.claimOf(j, d))
			}
			if u.pending = u.pending[1:]; len(u.pending) > 0 {
				u.place = p.standings[u.pending[0]].place
			}
		case u.jobs.Len() == 0:
			heap.Pop(&users)
			continue
		case u.jobs[0].share >= u.jobs[0].most || p.available(u.jobs[0].job, d) <= 0:
			heap.Pop(&u.jobs)
		default:
			p.allot(u.jobs[0].job, 1, d)
			u.jobs[0].share++
			heap.Fix(&u.jobs, 0)
		}
		u.share = d.users[u.job.Owner]
		heap.Fix(&users, 0)
	}
}

// claimsOf returns the claims of the owners of some jobs.
func (p *planner) claimsOf(jobs []*Job, d *division) (users claims) {
	byName := map[string]*claim{}
	for _, j := range jobs {
		u := byName[j.Owner]
		if u == nil {
			u = &claim{job: j, share: d.users[j.Owner], has: p.busy[j.Owner], place: p.standings[j].place, most: d.users[j.Owner]}
			byName[j.Owner], users = u, append(users, u)
		}
		if u.most = min(u.most+j.maxMembers(), p.quota(j.Owner)); d.jobs[j.ID] > 0 {
			heap.Push(&u.jobs, p.claimOf(j, d))
		} else {
			u.pending = append(u.pending, j)
		}
	}
	heap.Init(&users)
	return users
}

func (p *planner) claimOf(j *Job, d *division) *claim {
	return &claim{job: j, share: d.jobs[j.ID], has: len(p.owned[j.ID]), place: p.standings[j].place, most: p.most(j)}
}

// claim is that of a user or of a job to more workers.
type claim struct {
	job                     *Job // for a user, any of theirs
	share, has, place, most int
	jobs                    claims // those of a user that have a share
	pending                 []*Job // the others, in their order
}

// allow reports whether a user may get n more workers at once: for their first job, or if that leaves the others
// nearly as many.
func (c claims) allow(u *claim, n, left int) bool {
	for i := 0; i < len(c) && n > 1 && u.share > 0; i++ {
		if other := c[i]; other != u {
			left -= max(min(other.most, u.share+n-1)-other.share, 0)
		}
	}
	return left >= n
}

// claims is a heap with the strongest claim on top. Among equals that have a share, those with more workers now
// come first, to keep them.
type claims []*claim

func (c claims) Len() int      { return len(c) }
func (c claims) Swap(i, k int) { c[i], c[k] = c[k], c[i] }
func (c claims) Less(i, k int) bool {
	return cmp.Or(c[i].share-c[k].share, min(c[i].share, 1)*(c[k].has-c[i].has), c[i].place-c[k].place) < 0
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
	donors := p.donors
	if p.selective(j) {
		donors = p.intact
	}
	for _, from := range slices.Backward(donors) {
		most := min(missing, p.surplus(from, j))
		if from.Owner != j.Owner {
			most = min(most, room)
		}
		if from == j || most <= 0 || p.saving[from.ID] {
			continue
		}
		_, giving := p.giving[from.ID]
		given := p.spare(from, j, most, giving || p.rested(from, preemptAfter))
		out, missing = append(out, given...), missing-len(given)
		if from.Owner != j.Owner {
			room -= len(given)
		}
	}
	return out
}

// surplus returns how many workers a running job should give to another: those beyond its share. A job that requires
// labels or an edition may get more from one that does not, which can replace them by others.
func (p *planner) surplus(from, to *Job) int {
	if p.requirements(to).exceed(p.requirements(from)) && p.byPriority(to, from) <= 0 {
		return len(p.owned[from.ID])
	}
	return len(p.owned[from.ID]) - p.share[from.ID]
}

// spare returns up to n workers that a running job can give to another: those that it has only invited, then if it is rested
// members that hold the other's state, then the slowest. It keeps those that it needs for its memory or its state.
func (p *planner) spare(from, to *Job, n int, rested bool) (given []Worker) {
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
		if p.byPriority(j, from) < 0 {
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
