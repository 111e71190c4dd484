package sessions

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Dispatcher sends orders to the workers, such as to train a job or to leave it. Only the scheduling loop may call
// SendOrders.
type Dispatcher struct {
	*Table
	loadJob func(context.Context, *cluster.Job) (*cluster.Job, error)
	propose func(cluster.Op) (job string, err error)

	texts   assignedTexts
	cleaned string // cleaned is the key of the last deleted job that cleanLocked has handled.
}

// NewDispatcher returns a Dispatcher for the sessions in t. loadJob returns a job with its large job file and manifests
// loaded from the file store. propose commits a command through Raft.
func NewDispatcher(t *Table, loadJob func(context.Context, *cluster.Job) (*cluster.Job, error), propose func(cluster.Op) (string, error)) *Dispatcher {
	d := &Dispatcher{Table: t, loadJob: loadJob, propose: propose}
	if deleted := t.State.Deleted(); len(deleted) > 0 {
		d.cleaned = deleted[len(deleted)-1]
	}
	return d
}

// Wait waits for the goroutines that SendOrders has started. Call it after the leadership has ended.
func (d *Dispatcher) Wait() { d.texts.loading.Wait() }

// workerRole describes what a worker process should be doing, according to the replicated state.
type workerRole struct {
	job         *cluster.Job // nil if the worker should be idle
	incarnation string
	invited     bool
}

// SendOrders compares the replicated state with the orders that each worker has received, and queues any missing orders
// to train, prepare or leave a job.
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
			// The worker has restarted since it was assigned. Treat it as idle until the scheduler decides again.
			want = workerRole{}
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

// cleanLocked makes sure that some worker cleans up after each newly deleted job. That is needed even if no connected
// worker has files of the job, because copies of its checkpoints may remain in external storage. In that case
// cleanLocked records an arbitrary worker as having the job's files, so that deleteLocked sends that worker the order
// to delete them.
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

// deleteLocked orders a worker to delete its files of deleted jobs. For an archived job, it only stops tracking the
// files, because the worker evicts them on its own.
func (d *Dispatcher) deleteLocked(s *session, jobs map[string]*cluster.Job, deleted []string) {
	// A cancelled job can be deleted while the worker still saves its first checkpoint. The leader drops the report of
	// that checkpoint, so assume that the worker has the file.
	if key := s.saving.key; key != "" && jobs[key] == nil && slices.Contains(deleted, key) {
		s.held[key], s.saving = cluster.Cursor{}, saveOrder{}
	}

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

// interruptLocked aborts a training step that can no longer complete. A worker that leaves a job is normally allowed to
// finish its current step. If the job has since stopped or its ring has broken, this sends a second release that takes
// effect at once. Otherwise the worker could wait forever for peers that hang.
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

// orderLocked brings one worker in line with what the replicated state wants it to do. It releases the worker from the
// jobs that it should no longer work on. It then sends the assignment or invitation for the wanted job, unless the
// worker already has it.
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

// newcomersLocked returns the connected workers that have been invited to join a job, in the order of their
// invitations. The list ends with the worker that has the given id.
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

// keepsLocked reports whether a worker without a current assignment should keep j's training state in memory. A job
// that is waiting for more workers may need that state, and so may a running job whose set of workers is about to
// change.
func (s *session) keepsLocked(j *cluster.Job) bool {
	if j.Phase == cluster.Running {
		return j.Member(s.hello.WorkerId) != nil
	}
	return !j.Phase.Ended() && s.invited != j.Key
}

// releaseLocked orders the worker to leave a job. The worker drops the training state from memory and keeps only its
// checkpoints on disk.
//
// From then on, the leader assumes that the worker has only the checkpoints that it reported in this session. The job's
// record may list more, but those may have been on a disk that the worker has since lost.
func (s *session) releaseLocked(key string, j *cluster.Job) {
	release := &pb.Release{JobId: key, Generation: math.MaxUint64, Reason: "no such job", Ended: true}
	if j != nil {
		s.dropMemoryLocked(key)
		release.Generation, release.Reason = j.Generation, "the job is "+string(j.Phase)
		release.Ended, release.Succeeded = j.Phase.Ended(), j.Phase == cluster.Succeeded
		if j.Phase == cluster.Running {
			release.Reason, release.Orderly = "the job continues without this worker", j.Orderly
		}
		if last := (generationOf{key, j.Generation}); savesOnCancel(j) && j.Member(s.hello.WorkerId) != nil && s.discards != last {
			release.Save, s.saving = true, saveOrder{generationOf: last}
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
