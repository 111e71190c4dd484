package cluster

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/perf/placement"
)

// This file implements per-user limits on workers, jobs and priority.

// ErrLimit means that the operation would exceed a limit of the user or of the cluster. The caller should report it to
// the user.
var ErrLimit = errors.New("limit reached")

// Limit restricts the jobs of one user. A nil field imposes no limit.
type Limit struct {
	// Workers is the maximum number of workers that may train the user's jobs at the same time.
	Workers *int `json:"workers,omitempty"`
	// Jobs is the maximum number of unfinished jobs that the user may have.
	Jobs *int `json:"jobs,omitempty"`
	// Priority is the highest priority that the user's jobs may have. Jobs that were already submitted with a higher
	// priority are scheduled at this one.
	Priority *int `json:"priority,omitempty"`
}

// Lifted is a special value for the fields of Restrict.Limit. Setting a field to Lifted removes that limit.
const Lifted = -1

// Restrict changes the limits of a user. If User is empty, it changes the default limits, which apply to users without
// their own. Limits whose field in Limit is nil stay unchanged.
type Restrict struct {
	User  string `json:"user,omitempty"`
	Limit Limit  `json:"limit,omitzero"`
	// Remove deletes all of the user's own limits instead.
	Remove bool `json:"remove,omitempty"`
}

func (*Restrict) kind() string { return "restrict" }

func (o *Restrict) apply(s *State, _ Command) (string, error) {
	for _, n := range []*int{o.Limit.Workers, o.Limit.Jobs, o.Limit.Priority} {
		if n != nil && (*n < Lifted || *n > math.MaxInt32) {
			return "", fmt.Errorf("%w: %d is not a valid limit, because it is negative or larger than 2147483647", ErrInvalid, *n)
		}
	}
	limits := maps.Clone(s.limits) // Change a copy, because clones of s share the map.
	if limits == nil {
		limits = map[string]Limit{}
	}
	limit := o.Limit.or(limits[o.User])
	for _, field := range []**int{&limit.Workers, &limit.Jobs, &limit.Priority} {
		if *field != nil && **field == Lifted {
			*field = nil
		}
	}
	limits[o.User] = limit
	if o.Remove || limit == (Limit{}) {
		delete(limits, o.User)
	}
	s.limits = limits
	return "", nil
}

// or returns a copy of l in which each unset (nil) limit is taken from a second set of limits.
func (l Limit) or(other Limit) Limit {
	if l.Workers == nil {
		l.Workers = other.Workers
	}
	if l.Jobs == nil {
		l.Jobs = other.Jobs
	}
	if l.Priority == nil {
		l.Priority = other.Priority
	}
	return l
}

// limitOf returns the limits that apply to a user: the user's own limits, or else the defaults. Jobs without an owner
// have no limits.
func (s *State) limitOf(user string) Limit {
	if user == "" {
		return Limit{}
	}
	return s.limits[user].or(s.limits[""])
}

// Usage reports a user's limits, and how many workers and jobs the user currently has.
type Usage struct {
	User    string // empty in the entry for the default limits
	Limit   Limit  // the user's own limits, without the defaults
	Workers int    // the number of workers that the user's running jobs hold
	Jobs    int    // the number of the user's unfinished jobs
}

// Users lists all users who have limits or unfinished jobs, sorted by name.
func (s *State) Users() []Usage {
	all := map[string]*Usage{}
	of := func(user string) *Usage {
		if all[user] == nil {
			all[user] = &Usage{User: user, Limit: s.limits[user]}
		}
		return all[user]
	}
	for user := range s.limits {
		of(user)
	}
	for _, j := range s.jobs {
		if j.Owner == "" || j.Phase.Ended() {
			continue
		}
		u := of(j.Owner)
		u.Jobs++
		if j.Phase == Running {
			u.Workers += len(j.Members) + len(j.Invited)
		}
	}
	for _, u := range s.submissions {
		if u.Owner != "" && u.counts() {
			of(u.Owner).Jobs++
		}
	}
	var out []Usage
	for _, user := range slices.Sorted(maps.Keys(all)) {
		out = append(out, *all[user])
	}
	return out
}

// Admits returns ErrLimit if the user may not submit another job that needs the given number of workers. Callers check
// this early, so that no data are uploaded for a job that will be rejected. A retry of an accepted request, which has
// the same requestID, always passes.
func (s *State) Admits(user, requestID string, workers int) error {
	if u := s.submission(user, requestID); u != nil && !u.Phase.Ended() || s.hasQueued(requestID) {
		return nil
	}
	return s.admits(user, workers)
}

// admits returns ErrLimit if the user may not have another job that needs the given number of workers.
func (s *State) admits(user string, workers int) error {
	if len(s.jobs)+len(s.archive) >= MaxJobs {
		return fmt.Errorf("%w: the cluster cannot store more than %d jobs. Remove old ones with `lockstep delete`, "+
			"or ask the operator to set --keep-for, which deletes old jobs and their models automatically", ErrLimit, MaxJobs)
	}
	if err := s.admitsWorkers(user, workers); err != nil {
		return err
	}
	limit := s.limitOf(user)
	if limit.Jobs == nil {
		return nil
	}
	jobs := 0
	for _, j := range s.jobs {
		if j.Owner == user && !j.Phase.Ended() {
			jobs++
		}
	}
	for _, u := range s.submissions {
		if u.Owner == user && u.counts() {
			jobs++
		}
	}
	if jobs < *limit.Jobs {
		return nil
	}
	return fmt.Errorf("%w: %s has %s, and may have at most %d: %s",
		ErrLimit, user, count(jobs, "unfinished job"), *limit.Jobs, limitAdvice(*limit.Jobs, "cancel one or wait for it to end"))
}

// admitsWorkers returns ErrLimit if the given number of workers exceeds the user's worker limit.
func (s *State) admitsWorkers(user string, workers int) error {
	if n := s.limitOf(user).Workers; n != nil && workers > *n {
		return fmt.Errorf("%w: the job needs %s, but %s may use at most %d at once: %s", ErrLimit, count(workers, "worker"), user, *n, limitAdvice(*n, "lower workers.min"))
	}
	return nil
}

// AllowsPriority returns ErrLimit if a user may not submit a job with this priority.
func (s *State) AllowsPriority(user string, priority int) error {
	if limit := s.maxPriority(user); priority > limit {
		return fmt.Errorf("%w: the job has priority %d, but %s may use at most %d: lower it, or ask an administrator (lockstep cluster limit --max-priority)", ErrLimit, priority, user, limit)
	}
	return nil
}

// limitAdvice returns advice for a user whose job was rejected by a limit. The argument remedy describes what the user
// could do to stay within the limit. It is left out if the limit is 0, because only an administrator can help then.
func limitAdvice(limit int, remedy string) string {
	const ask = "ask an administrator for more (lockstep cluster limit)"
	if limit == 0 {
		return ask
	}
	return remedy + ", or " + ask
}

func count(n int, what string) string {
	if n != 1 {
		what += "s"
	}
	return fmt.Sprint(n, " ", what)
}

// quota returns how many workers a user may have at once.
func (p *planner) quota(user string) int {
	if limit := p.state.limitOf(user).Workers; limit != nil {
		return *limit
	}
	return never
}

// allowed returns how many workers j may have under its owner's quota, after subtracting the workers of the owner's
// other jobs.
func (p *planner) allowed(j *Job) int {
	n := p.quota(j.Owner) - p.busy[j.Owner]
	if p.active[j.ID] {
		n += len(p.owned[j.ID])
	} else if p.share[j.ID] == 0 {
		// The job's fair share is zero, so leave part of the quota for the owner's other jobs that are entitled to
		// workers. Otherwise this job would start, only to be suspended again by enforceQuotas.
		n -= p.promised[j.Owner]
	}
	return max(n, 0)
}

// permitted trims a list of candidate workers to the number that the quota of the job's owner allows. If any candidate
// holds the job's training state, one such worker is kept. permitted may reorder the list that it is given.
func (p *planner) permitted(j *Job, from []Worker) []Worker {
	n := p.allowed(j)
	if n >= len(from) {
		return from
	}
	if i := slices.IndexFunc(from, func(w Worker) bool { return p.holds(j, w) }); i >= n && n > 0 {
		from[n-1], from[i] = from[i], from[n-1]
	}
	if n == 0 || placement.RoomOf(from[:n], j.capacity).Holds(j.limits()) {
		return from[:n]
	}
	// The first n workers have too little memory for the job, so look for larger ones.
	var holder []Worker
	if i := slices.IndexFunc(from, func(w Worker) bool { return p.holds(j, w) }); i >= 0 && !p.mayStartWithoutState(j) {
		holder = []Worker{from[i]}
	}
	others, _ := split(from, func(w Worker) bool { return !contains(holder, w) })
	if larger := j.fit(holder, others, n); larger != nil && len(larger) <= n {
		return larger
	}
	return from[:n]
}

// limited returns a message if j must wait because of its owner's worker quota, even though workers may be free.
// Otherwise it returns "".
func (p *planner) limited(j *Job) string {
	limit, need := p.quota(j.Owner), p.need(j)
	if p.allowed(j) >= need || limit == never {
		return ""
	}
	text := fmt.Sprintf("%s may have %s at once, and this job needs %d", j.Owner, count(limit, "worker"), need)
	if limit < need {
		return "waiting for a higher limit: " + text + "; an administrator can change that"
	}
	return "waiting for other jobs of " + j.Owner + ": " + text
}
