package submissions

import (
	"cmp"
	"context"
	"maps"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// requests tracks the progress of each submit request, and whether its client is still connected. This information is
// not replicated, so a new leader rebuilds it from the clients' RPCs.
//
// Most requests also have a submission in the replicated state. Those of a temporary cluster have none.
type requests struct {
	preparing sync.WaitGroup // tracks the background preparations; hold mu when calling its Go method

	mu    sync.Mutex // guards byKey and the values in it
	byKey map[requestKey]*request
}

type requestKey struct{ user, id string }

func keyOf(u *cluster.Submission) requestKey { return requestKey{u.Owner, u.RequestID} }

func callKey(ctx context.Context, requestID string) requestKey {
	return requestKey{auth.UserOf(ctx).Name, requestID}
}

type request struct {
	calls         int                            // the number of Submit RPCs that are waiting for this request
	lastSeen      time.Time                      // when the client last made an RPC
	stop          context.CancelFunc             // cancels the latest preparation; nil if none has started
	preparation   *preparation                   // the running background preparation, if the submission is detached
	droppedUpload string                         // the id of an upload that was dropped because the client went silent
	progress      *pb.SubmissionProgressResponse // is replaced on each update, and never modified in place
}

// silence returns how long ago the client was last heard from. It returns 0 while an RPC or a background preparation is
// active.
func (q *request) silence() time.Duration {
	if q.calls > 0 || q.preparation != nil {
		return 0
	}
	return time.Since(q.lastSeen)
}

// change calls f on the request with the given key, while holding the lock. An unknown request is first created, with
// the current time as lastSeen.
func (all *requests) change(key requestKey, f func(*request)) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byKey[key] == nil {
		all.byKey[key] = &request{lastSeen: time.Now()}
	}
	f(all.byKey[key])
}

// get returns a copy of the request with the given key, or the zero value if there is none.
func (all *requests) get(key requestKey) request {
	all.mu.Lock()
	defer all.mu.Unlock()
	return *cmp.Or(all.byKey[key], &request{})
}

// attend records that an RPC is waiting for the request, until the returned function is called. Progress that is
// reported to the returned context becomes the request's progress.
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

// track returns a context that stores any progress reported to it as the progress of the given request.
func (all *requests) track(ctx context.Context, key requestKey) context.Context {
	return progress.With(ctx, func(doing string, done, total int64) {
		if doing != "" {
			all.change(key, func(q *request) { q.progress = &pb.SubmissionProgressResponse{Doing: doing, Done: done, Total: total} })
		}
	})
}

// forgetSilent removes requests whose clients have been silent for a long time, so that the table does not grow without
// bound.
func (all *requests) forgetSilent() {
	const longestSleep = 7 * 24 * time.Hour // A client whose machine was asleep can resume its upload for this long.

	all.mu.Lock()
	defer all.mu.Unlock()
	maps.DeleteFunc(all.byKey, func(_ requestKey, q *request) bool {
		return q.silence() > longestSleep || q.silence() > 2*SilentAfter && q.droppedUpload == ""
	})
}

// wait waits for all background preparations to finish. The leadership must already have ended, so that no new
// preparation can start.
func (all *requests) wait() {
	all.mu.Lock()
	// Taking the lock acts as a barrier. Any preparation that started before the leadership ended has now been added to
	// the WaitGroup.
	preparing := &all.preparing
	all.mu.Unlock()
	preparing.Wait()
}

// submission returns the request's record in the replicated state, or nil if there is none.
func (s *Service) submission(key requestKey) *cluster.Submission {
	return s.State.FindSubmission(func(u *cluster.Submission) bool { return keyOf(u) == key })
}

// progressServer implements the Submissions service. Its handler runs only on the leader.
type progressServer struct {
	pb.UnimplementedSubmissionsServer
	*Service
}

// Progress returns how far the preparation of one of the calling user's jobs has advanced.
func (s *progressServer) Progress(ctx context.Context, r *pb.SubmissionProgressRequest) (*pb.SubmissionProgressResponse, error) {
	m := s.Leading()
	if m == nil {
		return &pb.SubmissionProgressResponse{}, nil
	}

	key := callKey(ctx, r.RequestId)
	p := m.requests.get(key).progress
	answer := &pb.SubmissionProgressResponse{Doing: p.GetDoing(), Done: p.GetDone(), Total: p.GetTotal()}
	if u := m.submission(key); u != nil && u.Phase == cluster.Preparing {
		answer.JobId = u.ID
	}
	return answer, nil
}
