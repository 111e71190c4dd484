package cluster

import (
	"cmp"
	"container/heap"
	"fmt"
	"slices"
	"time"
)

// preemptAfter is how long a job must have run on its current set of workers before it gives any of them to another
// job.
const preemptAfter = 5 * time.Second

// division counts the workers that have been allotted so far, while planner.shares computes each job's fair share.
type division struct {
	left  int
	jobs  map[string]int       // job id -> the number of workers allotted to the job
	users map[string]int       // user -> the number of workers allotted to all of the user's jobs
	alike map[requirements]int // requirements -> the number of workers allotted to all jobs with those requirements
}

func (p *planner) allot(j *Job, n int, d *division) {
	d.left -= n
	d.jobs[j.ID] += n
	d.users[j.Owner] += n
	d.alike[p.requirements(j)] += n
}

// available returns how many more workers may be allotted to a job while the fair shares are computed. The number is
// limited by the workers that are left, by the quota of the job's owner and by the job's requirements.
func (p *planner) available(j *Job, d *division) int {
	return min(d.left, p.quota(j.Owner)-d.users[j.Owner], p.suitable(j)-d.alike[p.requirements(j)])
}

// shares computes the fair share of each job: the number of workers that it should have, regardless of which jobs are
// running now.
//
// Jobs that have waited too long first get the minimum that they need. The other workers are offered to one priority
// after another, highest first. Within a priority they are divided equally among the users, and then among each user's
// jobs. Workers that one priority cannot use go to the next.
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

// divide allots the remaining workers to jobs that all have the same priority. It repeatedly serves the user who has
// the fewest workers so far. That user's jobs first get their minimum number of workers, in queue order. After that,
// each further worker goes to the user's job with the smallest share.
func (p *planner) divide(jobs []*Job, d *division) {
	users := p.claimsOf(jobs, d)
	for d.left > 0 && users.Len() > 0 {
		u := users[0]
		switch {
		case len(u.pending) > 0:
			// The user's next job gets its whole minimum at once, or nothing.
			j := u.pending[0]
			if n := p.need(j); n <= p.available(j, d) && users.allow(u, n, d.left) {
				p.allot(j, n, d)
				heap.Push(&u.jobs, p.claimOf(j, d))
			}
			u.pending = u.pending[1:]
			if len(u.pending) > 0 {
				u.place = p.standings[u.pending[0]].place
			}
		case u.jobs.Len() == 0:
			// None of this user's jobs can take more workers.
			heap.Pop(&users)
			continue
		case u.jobs[0].share >= u.jobs[0].most || p.available(u.jobs[0].job, d) <= 0:
			// This job cannot take more workers.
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

// claimsOf returns a heap with one entry for each user who owns any of the jobs. The entry represents that user's
// demand for workers.
func (p *planner) claimsOf(jobs []*Job, d *division) (users claims) {
	byName := map[string]*claim{}
	for _, j := range jobs {
		u := byName[j.Owner]
		if u == nil {
			u = &claim{job: j, share: d.users[j.Owner], has: p.busy[j.Owner], place: p.standings[j].place, most: d.users[j.Owner]}
			byName[j.Owner], users = u, append(users, u)
		}
		u.most = min(u.most+j.maxMembers(), p.quota(j.Owner))
		if d.jobs[j.ID] > 0 {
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

// claim is the demand of a user, or of a single job, for more workers during the fair-share computation.
type claim struct {
	job *Job // For a user's claim, this is any one of the user's jobs.
	// These fields describe the user or job that wants more workers:
	//
	//   - share is the number of workers allotted to it so far.
	//   - has is the number of workers that it currently holds.
	//   - place is its position in the queue.
	//   - most is the largest number of workers that it can use.
	share, has, place, most int
	jobs                    claims // the user's jobs that have been allotted workers
	pending                 []*Job // the user's other jobs, in queue order
}

// allow reports whether a user may be allotted n more workers at once. The argument u is the user's entry in the heap,
// and left is the number of workers that are still unallotted.
//
// For the user's first job, it is enough that n workers remain. For a later job, enough workers must also remain to
// give every other user nearly as many as this user would then have.
func (c claims) allow(u *claim, n, left int) bool {
	for i := 0; i < len(c) && n > 1 && u.share > 0; i++ {
		if other := c[i]; other != u {
			left -= max(min(other.most, u.share+n-1)-other.share, 0)
		}
	}
	return left >= n
}

// claims is a heap of the users or jobs that want more workers. On top is the one that has been allotted the fewest. If
// two have been allotted the same nonzero number, the one that currently holds more workers comes first, so that
// workers do not move needlessly.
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

// preemptible lists the workers that running jobs would give up so that the job j reaches its fair share. The argument
// free is the number of workers that j can get without taking any from other jobs. Jobs of low priority give up workers
// first.
func (p *planner) preemptible(j *Job, free int) (out []Worker) {
	missing := p.share[j.ID] - free
	if missing <= 0 {
		return nil
	}
	// Compute how many more workers the quota of the job's owner allows. Any workers beyond that must be taken from the
	// same owner's other jobs.
	room := p.allowed(j) - free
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
		given := p.spare(from, j, most, giving || p.mayChangeRing(from, preemptAfter))
		out, missing = append(out, given...), missing-len(given)
		if from.Owner != j.Owner {
			room -= len(given)
		}
	}
	return out
}

// surplus returns how many workers a running job (the donor) may be asked to give to another job (the recipient).
// Normally these are the workers beyond the donor's fair share. If the recipient has stricter requirements (labels or
// numerics version) and at least the same priority, it may take any of the workers, because the donor can replace them
// with others.
func (p *planner) surplus(donor, recipient *Job) int {
	if p.requirements(recipient).exceed(p.requirements(donor)) && p.byPriority(recipient, donor) <= 0 {
		return len(p.owned[donor.ID])
	}
	return len(p.owned[donor.ID]) - p.share[donor.ID]
}

// spare returns up to n workers that a running job (the donor) can give to another job (the recipient).
//
// It first picks workers that are invited to the donor but have not joined it yet. If mayGiveMembers is set, it then
// picks members that hold the recipient's training state, and then the slowest members. The donor keeps the workers
// that it needs for their memory or for its own training state.
func (p *planner) spare(donor, recipient *Job, n int, mayGiveMembers bool) (given []Worker) {
	if !mayGiveMembers && len(donor.Invited) == 0 {
		return nil
	}
	kept, guests := p.membersAndGuests(donor)
	for _, w := range slices.Backward(guests) {
		if len(given) < n && p.usable(recipient, w) {
			given = append(given, w)
		}
	}
	if !mayGiveMembers || slices.ContainsFunc(kept, func(w Worker) bool { return !w.Connected }) {
		return given
	}
	wanted, others := split(kept, func(w Worker) bool { return p.holds(recipient, w) })
	kept = append(others, wanted...)
	for i := len(kept) - 1; i >= 0 && len(given) < n; i-- {
		w := kept[i]
		kept = slices.Delete(kept, i, i+1)
		if p.usable(recipient, w) && p.suffice(donor, kept) {
			given = append(given, w)
		} else {
			kept = append(kept, w)
		}
	}
	return given
}

// take removes the workers chosen for j from the running jobs in which they are members. Those jobs continue with their
// remaining members.
func (p *planner) take(j *Job, chosen []Worker) {
	var donors []*Job
	taken := map[string]bool{}
	for _, w := range chosen {
		if from := p.owner[w.ID]; from != nil && from != j && p.intactIDs[from.ID] && isMember(from, w) {
			taken[w.ID] = true
			if !slices.Contains(donors, from) {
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
		// The workers first finish their current step. If steps are long, note how long j may have to wait for them.
		if step := cmp.Or(from.Timing.Step()*time.Duration(max(from.Cost.LocalSteps, 1)), from.Timing.Startup); step >= longStep {
			for _, w := range given {
				p.leaving[w.ID] = 2 * step
			}
		}
	}
}

// shrink decides that the job j continues on a subset of its workers, which kept lists. If j gives workers to several
// jobs in one call of Plan, shrink amends its first decision, so that the job's ring changes only once.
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
