package coordinator

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// recorderTimeout is how long a request for runs waits for the recorder to catch up with the jobs.
const recorderTimeout = 3 * time.Second

// Runs streams the files of recorded runs. Like the web UI, it shows the settings and metrics of every job to every
// user. It never sends a model's evaluation, which may quote training records.
func (s *jobs) Runs(r *pb.RunsRequest, stream pb.RunFiles_RunsServer) error {
	if _, err := s.leader(); err != nil {
		return err
	}
	s.awaitRecorder(stream.Context())

	store := s.c.recorder.Store
	var ids []string
	for _, prefix := range r.Ids {
		id, err := store.Find(prefix)
		if err != nil {
			return status.Errorf(codes.NotFound, "the cluster has no run %q, or several run ids begin with that text; `lockstep runs` with the same -c lists the runs", prefix)
		}
		ids = append(ids, id)
	}
	if len(ids) == 0 {
		all, err := s.c.recorder.Index.List()
		if err != nil {
			return s.c.toStatus(err)
		}
		for _, row := range all.Rows {
			if r.Limit <= 0 || len(ids) < int(r.Limit) {
				ids = append(ids, row.ID)
			}
		}
	}
	return store.Send(ids, r, auth.UserOf(stream.Context()).SeesRecordsOf, stream.Send)
}

// awaitRecorder waits briefly until the runs reflect the jobs that have just been submitted or have just ended. The
// recorder lags by about a second, so a script that compares its jobs as soon as they end would otherwise miss results.
func (s *jobs) awaitRecorder(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, recorderTimeout)
	defer cancel()
	store := s.c.recorder.Store
	recorded := func(j *cluster.Job) bool {
		run, err := store.Open(j.ID)
		return err == nil && run.ID == j.ID && run.Ended() == j.Phase.Ended()
	}

	for _, j := range s.c.fsm.Recent() {
		if intake.IsBenchmark(j) || time.Since(j.SubmittedAt) > recorderTimeout && time.Since(j.EndedAt) > recorderTimeout {
			continue
		}
		for !recorded(j) {
			var err error
			if j, err = s.c.fsm.Job(j.ID); err != nil { // Read the job again, because it may have ended in the meantime.
				break
			}
			if ctxtime.Sleep(ctx, pollEvery) != nil {
				return
			}
		}
	}
}
