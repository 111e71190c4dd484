package sessions

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Dispatcher sends the workers their orders. Only the scheduling loop may call SendOrders.
type Dispatcher struct {
	*Table
	loadJob func(context.Context, *cluster.Job) (*cluster.Job, error)
	propose func(cluster.Op) (job string, err error)

	texts   assignedTexts
	cleaned string // the key of the last deleted job that cleanLocked has seen
}

// NewDispatcher returns the dispatcher for the sessions of a table. loadJob adds to a job those of its texts that are in the
// file store, and propose commits a command.
func NewDispatcher(t *Table, loadJob func(context.Context, *cluster.Job) (*cluster.Job, error), propose func(cluster.Op) (string, error)) *Dispatcher {
	d := &Dispatcher{Table: t, loadJob: loadJob, propose: propose}
	if deleted := t.State.Deleted(); len(deleted) > 0 {
		d.cleaned = deleted[len(deleted)-1]
	}
	return d
}

// Wait returns when the goroutines that SendOrders has started have ended. Call it after the leadership has ended.
func (d *Dispatcher) Wait() { d.texts.loading.Wait() }

// workerRole holds the role of a worker process in the replicated state.
type workerRole struct {
	job         *cluster.Job // nil if the worker should be idle
	incarnation string
	invited     bool
}

// SendOrders sends every worker the assignments, invitations and releases that it has not received.
func (d *Dispatcher) SendOrders() {
	jobs, deleted := d.State.Recent(), d.State.Deleted()
	roles, byKey := map[string]workerRole{}, make(map[string]*cluster.Job, len(jobs))
	for _, j := range jobs {
		byKey[j.Key] = j
		for _, m := range j.Members {
			if j.Phase == cluster.Running || j.Turn.Saving {
				roles[m.Worker] = workerRole{j, m.Incarnation, false}
			}
		}
		for _, i := range j.Invited {
			roles[i.Worker] = workerRole{j, i.Incarnation, true}
		}
	}
	d.texts.update(d.ctx, roles, d.loadTexts)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.cleanLocked(deleted)
	for id, s := range d.sessions {
		if !s.connected || s.leaving || s.recalling || d.Restoring() {
			continue
		}
		want := roles[id]
		if want.incarnation != s.hello.Incarnation {
			want = workerRole{} // it restarted, so the scheduler must decide first
		}
		if want.job != nil && want.job.Turn.Saving {
			s.suspendLocked(want.job)
			continue
		}
		s.interruptLocked(want, byKey)
		d.orderLocked(s, want, byKey)
		d.deleteLocked(s, byKey, deleted)
	}
	for _, j := range jobs {
		d.handOverLocked(j)
	}
}

// cleanLocked lets some worker delete what is left of newly deleted jobs if no connected one has files
// of them: there may be copies of their checkpoints.
func (d *Dispatcher) cleanLocked(deleted []string) {
	if len(deleted) == 0 || deleted[len(deleted)-1] == d.cleaned {
		return
	}
	var cleaner *session
	for _, s := range d.sessions {
		if s.connected && !s.leaving {
			cleaner = s
		}
	}
	if cleaner == nil {
		return
	}
	for _, key := range deleted[slices.Index(deleted, d.cleaned)+1:] {
		d.cleaned = key
		has := false
		for _, s := range d.sessions {
			_, held := s.held[key]
			has = has || held && s.connected && !s.leaving
		}
		if !has {
			cleaner.held[key] = cluster.Cursor{}
		}
	}
}

// deleteLocked makes a worker delete its files of deleted jobs. Those of archived jobs are only forgotten: the
// worker evicts them.
func (d *Dispatcher) deleteLocked(s *session, jobs map[string]*cluster.Job, deleted []string) {
	for key := range s.held {
		if jobs[key] != nil {
			continue
		}
		if j, err := d.State.ByKey(key); err == nil && j.Archived && !j.LacksModel() {
			s.forgetLocked(key)
			continue
		}
		if !slices.Contains(deleted, key) || len(s.out) > queueLength/2 {
			continue
		}
		s.forgetLocked(key)
		s.sendLocked(&pb.ConnectResponse{Message: &pb.ConnectResponse_Release{Release: &pb.Release{
			JobId: key, Generation: math.MaxUint64, Reason: "the job was deleted", Deleted: true,
		}}})
	}
}

func (s *session) forgetLocked(key string) {
	delete(s.held, key)
	delete(s.saved, key)
	delete(s.joined, key)
	delete(s.handOvers, key)
}

// interruptLocked releases the worker again, and at once, from jobs whose last step it may still compute, if
// that step is lost. If the other members hang, nothing else would end it.
func (s *session) interruptLocked(want workerRole, jobs map[string]*cluster.Job) {
	for _, key := range slices.Sorted(maps.Keys(s.finishing)) {
		switch j := jobs[key]; {
		case j != nil && j == want.job:
			delete(s.finishing, key)
		case (j == nil || j.Phase != cluster.Running || !j.Orderly) && len(s.out) <= queueLength/2:
			delete(s.finishing, key)
			s.releaseLocked(key, j)
		}
	}
}

// orderLocked assigns or invites the worker to the job of its role, and releases it from other jobs.
func (d *Dispatcher) orderLocked(s *session, want workerRole, jobs map[string]*cluster.Job) {
	for _, key := range slices.Sorted(maps.Keys(s.assigned)) {
		j := jobs[key]
		if j != nil && (j == want.job || want.job == nil && s.keepsLocked(j)) || len(s.out) > queueLength/2 {
			continue
		}
		delete(s.assigned, key)
		s.releaseLocked(key, j)
	}
	j := want.job
	if j == nil {
		return
	}
	generation, known := s.assigned[j.Key]
	if want.invited && s.invited == j.Key || !want.invited && known && generation == j.Generation {
		return
	}
	a := d.texts.assignment(j)
	if a == nil {
		return
	}
	s.assigned[j.Key] = j.Generation
	if want.invited {
		s.invited, a.Invited, a.Restore, a.Newcomers = j.Key, true, false, d.newcomersLocked(j, s.hello.WorkerId)
	} else {
		s.invited, s.ready = "", ""
	}
	s.sendLocked(&pb.ConnectResponse{Message: &pb.ConnectResponse_Assignment{Assignment: a}})
}

// newcomersLocked returns the connected workers that j has invited, in the order of their invitations, up to one of them.
func (d *Dispatcher) newcomersLocked(j *cluster.Job, last string) (all []*pb.Member) {
	for _, i := range slices.SortedFunc(slices.Values(j.Invited), func(a, b cluster.Invitation) int {
		return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.Worker, b.Worker))
	}) {
		if s := d.sessions[i.Worker]; s != nil && s.connected && !s.leaving {
			all = append(all, &pb.Member{WorkerId: i.Worker, Address: s.hello.Address, Origin: s.reach.origin()})
		}
		if i.Worker == last {
			break
		}
	}
	return all
}

// keepsLocked reports whether an idle worker stays with j. A waiting job may need the state that the worker
// holds, and so may a job that is about to get a new generation.
func (s *session) keepsLocked(j *cluster.Job) bool {
	if j.Phase == cluster.Running {
		return j.Member(s.hello.WorkerId) != nil
	}
	return !j.Phase.Ended() && s.invited != j.Key
}

// releaseLocked takes the worker out of a job. The worker keeps only the states on its disk. Those are
// what it reported in this session: its checkpoints in the job may have been on a disk that it lost.
func (s *session) releaseLocked(key string, j *cluster.Job) {
	release := &pb.Release{JobId: key, Generation: math.MaxUint64, Reason: "no such job", Ended: true} // workers of release 0.8 read the reasons
	if j != nil {
		s.dropMemoryLocked(key)
		release.Generation, release.Reason = j.Generation, "the job is "+string(j.Phase)
		release.Ended, release.Succeeded = j.Phase.Ended(), j.Phase == cluster.Succeeded
		if j.Phase == cluster.Running {
			release.Reason, release.Orderly = "the job continues without this worker", j.Orderly
		}
		if s.wantsReceipt(j) {
			release.Receipt = s.sealer.receipt(j)
		}
	}
	if release.Orderly && s.invited != key {
		s.finishing[key] = true
	}
	if s.invited == key {
		s.invited = ""
	}
	if s.ready == key {
		s.ready = ""
	}
	s.sendLocked(&pb.ConnectResponse{Message: &pb.ConnectResponse_Release{Release: release}})
}
