package submissions

import (
	"cmp"
	"context"
	"maps"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// requests tracks the requests to submit a job: their progress, and whether their clients are connected. Only the leader knows
// that. A new leader learns it again. Most have a submission in the state; those during an upgrade from release 0.9 have none.
type requests struct {
	preparing sync.WaitGroup // Go is called with mu

	mu    sync.Mutex // guards byKey and its values
	byKey map[requestKey]*request
}

type requestKey struct{ user, id string }

func keyOf(u *cluster.Submission) requestKey { return requestKey{u.Owner, u.RequestID} }

func callKey(ctx context.Context, requestID string) requestKey {
	return requestKey{auth.UserOf(ctx).Name, requestID}
}

type request struct {
	calls         int                            // of Submit, which wait for it
	lastSeen      time.Time                      // when its client last called
	stop          context.CancelFunc             // ends its last preparation; nil before the first
	preparation   *preparation                   // of a detached submission
	droppedUpload string                         // the id of the list of an upload that was dropped for its silence
	progress      *pb.SubmissionProgressResponse // never changed, only replaced
}

// silence returns for how long nobody has worked on the request.
func (q *request) silence() time.Duration {
	if q.calls > 0 || q.preparation != nil {
		return 0
	}
	return time.Since(q.lastSeen)
}

// change calls f with the lock. A request that is unknown begins as one that was just heard of.
func (all *requests) change(key requestKey, f func(*request)) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byKey[key] == nil {
		all.byKey[key] = &request{lastSeen: time.Now()}
	}
	f(all.byKey[key])
}

// get returns a copy of a request, which is zero if it is unknown.
func (all *requests) get(key requestKey) request {
	all.mu.Lock()
	defer all.mu.Unlock()
	return *cmp.Or(all.byKey[key], &request{})
}

// attend counts a call until leave is called, and returns the context for its progress.
func (all *requests) attend(ctx context.Context, key requestKey) (_ context.Context, leave func()) {
	count := func(calls int) {
		all.change(key, func(q *request) {
			q.calls += calls
			q.lastSeen = time.Now()
			if q.preparation == nil && q.calls == 0 {
				q.progress = nil
			}
		})
	}

	count(1)
	return all.track(ctx, key), func() { count(-1) }
}

// track returns a context whose progress reports are those of a request.
func (all *requests) track(ctx context.Context, key requestKey) context.Context {
	return progress.With(ctx, func(doing string, done, total int64) {
		if doing != "" {
			all.change(key, func(q *request) { q.progress = &pb.SubmissionProgressResponse{Doing: doing, Done: done, Total: total} })
		}
	})
}

// forgetSilent bounds the table.
func (all *requests) forgetSilent() {
	const longestSleep = 7 * 24 * time.Hour // of a client

	all.mu.Lock()
	defer all.mu.Unlock()
	maps.DeleteFunc(all.byKey, func(_ requestKey, q *request) bool {
		return q.silence() > longestSleep || q.silence() > 2*SilentAfter && q.droppedUpload == ""
	})
}

// wait returns when all preparations have. The leadership must have ended, so that none begins.
func (all *requests) wait() {
	all.mu.Lock()
	preparing := &all.preparing // the lock is a barrier: one that has seen the leadership is counted by now
	all.mu.Unlock()
	preparing.Wait()
}

// submission returns the submission of a request, or nil.
func (s *Service) submission(key requestKey) *cluster.Submission {
	return s.State.FindSubmission(func(u *cluster.Submission) bool { return keyOf(u) == key })
}

// progressServer implements the Submissions service. It runs on the leader.
type progressServer struct {
	pb.UnimplementedSubmissionsServer
	*Service
}

// Progress returns how far the check of one of the caller's jobs has come.
func (s *progressServer) Progress(ctx context.Context, r *pb.SubmissionProgressRequest) (*pb.SubmissionProgressResponse, error) {
	if m := s.Leading(); m != nil {
		if p := m.requests.get(callKey(ctx, r.RequestId)).progress; p != nil {
			return p, nil
		}
	}
	return &pb.SubmissionProgressResponse{}, nil
}
