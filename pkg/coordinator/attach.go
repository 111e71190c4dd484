package coordinator

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// A call that is repeated attaches to the job of the earlier call, if that job has lost its client. Two calls
// that run side by side get a job each, because either may stop or cancel its own.

// attachGrace is how long a client may take to watch its job after submitting it, after a broken connection or after an election.
const attachGrace = 5 * time.Second

// attendance knows which jobs are watched by the clients that submitted them. The zero value is ready.
type attendance struct {
	mu   sync.Mutex // guards jobs
	jobs map[string]attendants
}

type attendants struct {
	streams int
	changed time.Time
}

// add changes the number of streams of a job, and restarts its grace period.
func (a *attendance) add(id string, streams int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.addLocked(id, streams)
}

func (a *attendance) addLocked(id string, streams int) {
	if a.jobs == nil {
		a.jobs = map[string]attendants{}
	}

	now := time.Now()
	maps.DeleteFunc(a.jobs, func(_ string, at attendants) bool { return at.streams == 0 && now.Sub(at.changed) >= attachGrace })
	a.jobs[id] = attendants{a.jobs[id].streams + streams, now}
}

// claim gives the caller the first of some jobs that has lost its client. If there is none, undecided reports
// whether one is still in its grace period. The stream of a silent client does not count: if its machine has lost
// power, the connection takes many minutes to time out.
func (a *attendance) claim(jobs []*cluster.Job, elected time.Time, clients *clientWaits) (orphan *cluster.Job, undecided bool) {
	a.mu.Lock()
	defer a.mu.Unlock()

	for _, j := range jobs {
		at := a.jobs[j.ID]
		age := time.Since(j.SubmittedAt).Abs() // by the clock of another leader, perhaps
		switch {
		case at.streams > 0 && !clients.silent(j, time.Now()):
		case min(time.Since(at.changed), time.Since(elected), age) < attachGrace:
			undecided = true
		default:
			a.addLocked(j.ID, 0)
			return j, false
		}
	}
	return nil, undecided
}

// attachKeyOf returns the key of a request as the state keeps it, with a fixed length.
func attachKeyOf(r *pb.SubmitRequest) string {
	if r.AttachKey == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(r.AttachKey))
	return hex.EncodeToString(sum[:16])
}

// mayAttach reports whether a request may turn out to need no new job.
func (c *Coordinator) mayAttach(user string, r *pb.SubmitRequest) (may bool) {
	c.fsm.read(func(s *cluster.State) {
		may = slices.ContainsFunc(s.OfCaller(user, attachKeyOf(r)), func(j *cluster.Job) bool { return !j.Phase.Ended() })
	})
	return may
}

// attach returns the job that a request takes over as it is. If that is nil, the caller proposes op, which attach has completed.
func (s *jobs) attach(ctx context.Context, r *pb.SubmitRequest, op *cluster.Submit) (*cluster.Job, error) {
	op.AttachKey = attachKeyOf(r)
	if op.AttachKey == "" || s.c.canQueue(ctx, op) != nil { // during an upgrade, every call gets a new job
		op.AttachKey = ""
		return nil, nil
	}

	spellings := append([]*cluster.Submit{op}, s.earlierSpellings(ctx, op)...)
	for {
		l, err := s.leader()
		if err != nil {
			return nil, err
		}

		var twins []*cluster.Job
		for _, spelling := range spellings {
			twins = append(twins, s.c.fsm.clone().Twins(spelling)...)
		}
		if slices.ContainsFunc(twins, func(j *cluster.Job) bool { return op.RequestID != "" && j.RequestID == op.RequestID }) {
			return nil, nil // a retry
		}

		unfinished := slices.DeleteFunc(slices.Clone(twins), func(j *cluster.Job) bool { return j.Phase.Ended() || j.Supervised != op.Supervised })
		orphan, undecided := s.attendance.claim(unfinished, l.since, &l.clients)
		if orphan != nil {
			return orphan, nil
		}
		if !undecided {
			if r.ResumeCancelled && len(twins) > 0 && twins[0].Phase == cluster.Cancelled {
				op.Resumes = resumption(l.view(time.Now()), twins[0])
			}
			return nil, nil
		}

		if err := ctxtime.Sleep(ctx, attachGrace/10); err != nil {
			return nil, s.c.toStatus(err)
		}
	}
}

// earlierSpellings returns op with the texts that its caller's unfinished and cancelled jobs of earlier versions have
// for the same settings, so that a call outlasts an upgrade. A job that cannot be compared counts as another.
func (s *jobs) earlierSpellings(ctx context.Context, op *cluster.Submit) (all []*cluster.Submit) {
	now, err := s.c.files.Text(ctx, op.Spec, op.Texts.Spec)
	if err != nil {
		return nil
	}

	for _, j := range slices.Backward(s.c.fsm.clone().OfCaller(op.Owner, op.AttachKey)) {
		if j.Name != op.Name || j.Data != op.Data || j.Phase.Ended() && j.Phase != cluster.Cancelled {
			continue
		}
		then, err := s.c.files.Text(ctx, j.Spec, j.Texts.Spec)
		if err != nil || defaults.MarkOf(then).Version >= defaults.MarkOf(now).Version {
			continue
		}

		if same, _ := s.c.intake.SameSettings(ctx, intake.Request{Job: &pb.SubmitRequest{JobYaml: now}, Resolved: then}); same {
			earlier := *op
			earlier.Spec, earlier.Texts.Spec = j.Spec, j.Texts.Spec
			all = append(all, &earlier)
		}
	}
	return all
}

// resumption returns the operation that resumes j. It gives up no checkpoint while workers may still be connecting.
func resumption(v cluster.View, j *cluster.Job) *cluster.Resume {
	if !v.Settled {
		return &cluster.Resume{Job: j.ID}
	}
	return v.Resume(j)
}

// attached answers a request that has got the job of an earlier call.
func (s *jobs) attached(ctx context.Context, id string, notes []string) *pb.SubmitResponse {
	s.attendance.add(id, 0)
	s.audit(ctx, id, "attached to")
	return &pb.SubmitResponse{JobId: id, Reference: s.c.fsm.reference(id), Notes: notes, Attached: true}
}
