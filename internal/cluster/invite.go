package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/placement"
)

// This file lets workers join a running job without stopping it.
//
//	        Invite             Worker.Ready             Start
//	free ----------> invited ---------------> ready -----------> member
//	  ^                 |                       |
//	  +-----------------+-----------------------+  lost, failed, or no longer needed
//
// An invited worker, also called a guest, is reserved for the job. It fetches the data and the frozen weights while the
// members keep training. A job that cannot run without a worker skips the invitation and takes the worker at once,
// unless the worker must first finish a long step of another job.

const (
	// growAfter is how long a job must have run on its current set of workers before more workers may join.
	growAfter = time.Second
	// minGather and maxGather bound how long an invited worker that is ready waits for the job's other invited workers,
	// so that they can all join together. Within these bounds, the worker waits for as long as it took to get ready
	// itself.
	minGather, maxGather = 2 * time.Second, time.Minute
	// smallState is the size in bytes below which a training state is cheap to copy. Such a job admits new workers
	// without waiting for more of them to arrive.
	smallState = 4 << 20
	// longStep is the threshold above which a training step counts as long. A job does not delay its start for a worker
	// that is still finishing a long step of another job. The worker is invited instead, and joins later.
	longStep = 5 * time.Second
)

// Invitation reserves a worker for a job while the worker fetches the job's data and prepares to join.
type Invitation struct {
	Worker      string    `json:"worker"`
	Incarnation string    `json:"incarnation"`
	At          time.Time `json:"at"`
	// Busy is how long the worker may still be computing a step of its previous job, counted from the time of the
	// invitation.
	Busy time.Duration `json:"busy,omitempty"`
}

// Invitation returns the invitation of the worker with this id, or nil.
func (j *Job) Invitation(id string) *Invitation {
	if i := slices.IndexFunc(j.Invited, func(i Invitation) bool { return i.Worker == id }); i >= 0 {
		return &j.Invited[i]
	}
	return nil
}

// Invite is the operation that replaces the list of workers that are invited to join a job.
type Invite struct {
	Job     string       `json:"job"`
	Workers []Invitation `json:"workers,omitempty"`
	// Died lists the earlier invitations whose worker processes have died.
	Died []Invitation `json:"died,omitempty"`
}

func (*Invite) kind() string { return "invite" }

func (o *Invite) apply(s *State, c Command) (string, error) {
	j, err := s.Job(o.Job)
	if err != nil {
		return "", err
	}
	if j.Phase.Ended() {
		return j.ID, fmt.Errorf("job %s: %w: the job has already ended (%s)", j.ID, ErrPhase, j.Phase)
	}
	workers := map[string]bool{}
	var added []string
	for _, i := range o.Workers {
		if workers[i.Worker] {
			return j.ID, fmt.Errorf("job %s: %w: worker %s is listed twice among the workers to add", j.ID, ErrInvalid, i.Worker)
		}
		if other := s.memberOf(i.Worker); other == j || other != nil && other.Phase == Running {
			return j.ID, fmt.Errorf("job %s: %w: cannot add worker %s, because it is already training %s", j.ID, ErrInvalid, i.Worker, other.ID)
		}
		workers[i.Worker] = true
		if j.Invitation(i.Worker) == nil {
			added = append(added, i.Worker)
		}
	}
	s.unreserve(j.ID, workers)
	return s.change(j.ID, func(j *Job) error {
		j.recordDeaths(s, c, o.Died)
		j.Invited = append([]Invitation(nil), o.Workers...)
		if len(added) > 0 {
			j.append(Event{At: c.At, Node: c.Node, Routine: true, Message: "invited to prepare the job: " + strings.Join(added, " ")})
		}
		return nil
	})
}

// uninvite withdraws the invitations that reserve the given workers for the job.
func (j *Job) uninvite(workers map[string]bool) {
	j.Invited = append([]Invitation(nil), slices.DeleteFunc(slices.Clone(j.Invited), func(i Invitation) bool { return workers[i.Worker] })...)
}

// invitation returns the invitation that reserves worker w for job j. It returns nil if there is none, or if the worker
// has restarted since it was invited.
func invitation(j *Job, w Worker) *Invitation {
	if i := j.Invitation(w.ID); i != nil && i.Incarnation == w.Incarnation {
		return i
	}
	return nil
}

// ready reports whether worker w is invited to join job j, and has finished preparing to train it.
func ready(j *Job, w Worker) bool { return w.Ready == j.Key && invitation(j, w) != nil }

// isMember reports whether w is a member of the running or waiting job j, and has not restarted since it joined.
func isMember(j *Job, w Worker) bool {
	m := j.Member(w.ID)
	return m != nil && j.Phase.Holds() && m.Incarnation == w.Incarnation
}

// finishing reports whether a worker that was chosen for the job j may still be computing a long step of its previous
// job.
func (p *planner) finishing(j *Job, w Worker) bool {
	if i := invitation(j, w); i != nil {
		return !ready(j, w) && since(p.now, i.At) < i.Busy
	}
	return p.leaving[w.ID] > 0
}

// gathered reports whether the invited workers that are ready should stop waiting for those that are still preparing j.
// They wait for a while so that a burst of new workers joins together, which costs the job few restarts of its ring.
func (p *planner) gathered(j *Job, workers []Worker) bool {
	prepared, others := split(workers, func(w Worker) bool { return ready(j, w) })
	return !slices.ContainsFunc(others, func(w Worker) bool { return !isMember(j, w) }) || slices.ContainsFunc(prepared, func(w Worker) bool {
		i := j.Invitation(w.ID)
		return since(p.now, w.ReadyAt) >= min(max(w.ReadyAt.Sub(i.At), minGather), maxGather)
	})
}

// starters takes the workers that the scheduler has chosen for a job, and returns those with which the job can start
// right now. The caller invites the others to join later. The result is nil if the job has to wait for workers that are
// still finishing a step of another job.
//
// starters must not be called for a job that is running with an intact ring.
func (p *planner) starters(j *Job, chosen []Worker) []Worker {
	present, _ := split(chosen, func(w Worker) bool { return isMember(j, w) || ready(j, w) })
	if j.Phase == Running && p.suffice(j, present) && advanced(j, present, chosen) {
		return present
	}
	late, idle := split(chosen, func(w Worker) bool { return p.finishing(j, w) })
	if len(late) == 0 {
		return chosen
	}
	if p.suffice(j, idle) && (len(present) == 0 || j.Phase == Running || p.gathered(j, chosen)) {
		return idle
	}
	return nil
}

// join restarts j's ring with the invited workers that are ready, unless it is better to wait for more workers first.
func (p *planner) join(j *Job) {
	if len(j.Invited) == 0 || !p.mayChangeRing(j, growAfter) {
		return
	}
	members, guests := p.membersAndGuests(j)
	if slices.ContainsFunc(members, func(w Worker) bool { return !w.Connected }) || !p.gathered(j, guests) || p.expectsMore(j) {
		return
	}
	joining, _ := split(guests, func(w Worker) bool { return w.Connected && ready(j, w) })
	if all := j.fit(members, joining, j.maxMembers()); len(all) > len(members) {
		p.start(j, all, nil, names(all[len(members):])+" joined")
	}
}

// expectsMore reports whether j should delay admitting its invited workers, because more workers may arrive soon. Each
// change of the members costs the job one copy of its training state. The job therefore waits about as long as such a
// copy takes after the latest invitation, but no longer than maxGather after the first.
func (p *planner) expectsMore(j *Job) bool {
	if j.Cost.StateBytes < smallState || len(j.Members)+len(j.Invited) >= j.ceiling(p.now) {
		return false
	}
	byTime := func(a, b Invitation) int { return a.At.Compare(b.At) }
	first, last := slices.MinFunc(j.Invited, byTime), slices.MaxFunc(j.Invited, byTime)
	return since(p.now, first.At) < maxGather && since(p.now, last.At).Seconds() < max(p.placementJob(j).CopySeconds(), minGather.Seconds())
}

// grow invites more workers to the running job j, and withdraws the invitations that j no longer needs.
//
// If fair is set, j grows up to its fair share, and may take workers from other jobs for that. Otherwise j gets all
// free workers that make it faster.
func (p *planner) grow(j *Job, fair bool) {
	have := len(p.owned[j.ID])
	most := min(j.ceiling(p.now), p.allowed(j))
	if fair {
		most = min(j.ceiling(p.now), p.share[j.ID])
	}
	if more := have < most && (fair || len(p.owned[""]) > 0); !more && (fair || len(j.Invited) == 0) {
		return
	}
	// Collect the candidates, and let package placement choose those that make the job faster.
	members, guests := p.membersAndGuests(j)
	others := slices.Concat(slices.DeleteFunc(guests, func(w Worker) bool { return w.Connected && !p.usable(j, w) }), p.free(j))
	others = others[:min(len(others), max(p.allowed(j)-len(members), 0))]
	o := placement.Offer{Members: p.describe(j, members), Most: most}
	if len(others) > 0 {
		o.Spare = p.contenders(j)
	}
	if fair {
		others = append(others, p.preemptible(j, len(members)+len(others))...)
	}
	o.Others = p.describe(j, others)
	chosen := p.lookup(p.placementJob(j).Grow(o))
	p.take(j, chosen)
	p.keep(j, chosen)
}

// membersAndGuests returns the workers that j has reserved, split into its members and its invited workers (guests).
// Both lists are sorted fastest first, except that guests that are ready to join come before the other guests.
func (p *planner) membersAndGuests(j *Job) (members, guests []Worker) {
	list := j.Members
	if op := p.started[j.ID]; op != nil {
		list = op.Members
	} else if !j.Phase.Holds() {
		list = nil
	}
	is := make(map[string]bool, len(list))
	for _, m := range list {
		is[m.Worker] = true
	}
	members, guests = split(p.workersOf(j), func(w Worker) bool { return is[w.ID] })
	prepared, others := split(guests, func(w Worker) bool { return ready(j, w) })
	return members, append(prepared, others...)
}

// keep reserves the given workers for a job, and releases all other workers that the job has invited. It changes only
// the planner's bookkeeping. planner.invite later turns the reservations into an [Invite] operation.
func (p *planner) keep(j *Job, workers []Worker) {
	_, guests := p.membersAndGuests(j)
	for _, w := range guests {
		p.reserve(w, nil)
	}
	for _, w := range workers {
		p.reserve(w, j)
		p.activate(j)
	}
}

// invite adds an [Invite] decision if the set of workers invited to j has changed. It must run after all [Start]
// decisions, because a worker has to leave its old job before another job can invite it.
func (p *planner) invite(j *Job) {
	if len(j.Invited) == 0 && len(p.owned[j.ID]) == 0 {
		return
	}
	_, guests := p.membersAndGuests(j)
	op, changed := &Invite{Job: j.ID}, false
	for _, w := range guests {
		i := invitation(j, w)
		if i == nil {
			i, changed = &Invitation{Worker: w.ID, Incarnation: w.Incarnation, At: p.now.UTC().Round(0), Busy: p.leaving[w.ID]}, true
		}
		op.Workers = append(op.Workers, *i)
	}
	left := slices.DeleteFunc(slices.Clone(j.Invited), func(i Invitation) bool { return p.placed[i.Worker] })
	if !changed && len(left) == len(guests) {
		return
	}
	op.Died = slices.DeleteFunc(left, func(i Invitation) bool { return !p.guestDied(j, i) })
	reason := "nobody"
	if len(guests) > 0 {
		reason = names(guests)
	}
	p.decisions = append(p.decisions, Decision{j.ID, reason, op})
}
