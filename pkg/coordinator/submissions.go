package coordinator

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/labels"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// submissions implements the Submissions service: it holds the progress of the jobs being checked.
type submissions struct {
	pb.UnimplementedSubmissionsServer
	latest sync.Map // submissionKey -> *pb.SubmissionProgressResponse
}

type submissionKey struct{ user, requestID string }

// track returns a context whose progress reports are kept until forget is called.
func (s *submissions) track(ctx context.Context, requestID string) (_ context.Context, forget func()) {
	key := submissionKey{userOf(ctx).name, requestID}
	return progress.With(ctx, func(doing string, done, total int64) {
		if doing != "" {
			s.latest.Store(key, &pb.SubmissionProgressResponse{Doing: doing, Done: done, Total: total})
		}
	}), func() { s.latest.Delete(key) }
}

// Progress returns how far the check of one of the caller's jobs has come.
func (s *submissions) Progress(ctx context.Context, r *pb.SubmissionProgressRequest) (*pb.SubmissionProgressResponse, error) {
	if latest, ok := s.latest.Load(submissionKey{userOf(ctx).name, r.RequestId}); ok {
		return latest.(*pb.SubmissionProgressResponse), nil
	}
	return &pb.SubmissionProgressResponse{}, nil
}

// idleWarning returns a note if a job has too few lanes for the workers that are free, or else nil.
func (l *leader) idleWarning(op *cluster.Submit) []string {
	if op.MaxWorkers < op.Lanes || op.Cost.Plan.Machines > 0 { // the user chose that limit
		return nil
	}
	free := len(l.freeWorkers(labels.Union(op.Labels, l.c.fsm.clone().DataLabels(op.Data))))
	if free <= op.Lanes {
		return nil
	}
	return []string{fmt.Sprintf("warning: lanes: the job can use only %d of %d free workers, one per lane; to allow all, use %s "+
		"and a global_batch of at least that, which changes the result", op.Lanes, free, remedy.Set("lanes", free))}
}

// freeWorkers returns the workers that are alive, have no job, are not quarantined, and may get data that require some labels.
func (l *leader) freeWorkers(required string) (free []*pb.Hello) {
	busy, state := map[string]bool{}, l.c.fsm.clone()
	for _, j := range state.Recent() {
		for _, m := range j.Members {
			busy[m.Worker] = busy[m.Worker] || j.Phase.Holds()
		}
		for _, i := range j.Invited {
			busy[i.Worker] = true
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, s := range l.sessions {
		if s.alive(time.Now(), l.c.conf) && !busy[id] && !state.Quarantined(id, s.hello.Incarnation) && state.Serves(id, s.hello.Labels, required) {
			free = append(free, s.hello)
		}
	}
	return free
}
