package coordinator

import (
	"context"

	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/jobcheck"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/planning"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/sessions"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/submissions"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Submit validates a job and its data, and queues the job. The stages of a submission are listed in
// internal/submissions/submit.go.
func (s *jobs) Submit(ctx context.Context, r *pb.SubmitRequest) (*pb.SubmitResponse, error) {
	return s.c.submissions.Submit(ctx, r)
}

// newChecker creates the checker that validates submitted jobs and prepares their data.
func (c *Coordinator) newChecker() *jobcheck.Checker {
	conf := c.conf
	return jobcheck.New(jobcheck.Config{
		ID: conf.ID, Listen: conf.Listen, Advertise: conf.Advertise, Threads: conf.Threads, SubmitTimeout: conf.SubmitTimeout,
		SharedCache: conf.SharedCache, BaseInPlace: conf.BaseInPlace, Cache: conf.preparedDir(), Parallel: conf.Children.Parallel,
		Temporary: conf.BaseInPlace || conf.Siblings != nil, SelfTest: conf.selfTest, LocalFiles: c.filesFor,
		DownloadModels: conf.DownloadModels,
		Intake:         c.intake, Files: c.files, State: c.fsm, Log: c.log, DialWorker: c.connTo, CanQueue: c.canQueue, Status: c.toStatus,
		Workers: func() jobcheck.Workers {
			if l := c.leading.Load(); l != nil {
				return knownWorkers{l.sessions, l.surveyor}
			}
			return nil
		},
	})
}

// knownWorkers gives the job checker access to the cluster's workers. It implements jobcheck.Workers.
type knownWorkers struct {
	*sessions.Table
	*planning.Surveyor
}

// newSubmissions creates the service that takes jobs from a user's request to the queue.
func (c *Coordinator) newSubmissions(jobs *jobs) *submissions.Service {
	return &submissions.Service{Config: submissions.Config{
		State: c.fsm, Propose: c.propose, Files: c.files, Intake: c.intake, Checker: c.checker, Log: c.log,
		Now: c.conf.Faults.Now, Status: c.toStatus, KeepFor: c.conf.KeepFor, Temporary: c.conf.BaseInPlace,
		Siblings: c.siblings(),
		HasPeers: func() bool { return len(c.raft.Voters()) > 1 },
		Leading: func() *submissions.Manager {
			if l := c.leading.Load(); l != nil {
				return l.submissions
			}
			return nil
		},
		VerifyLeading: func() (*submissions.Manager, error) {
			l, err := jobs.leader()
			if err != nil {
				return nil, err
			}
			return l.submissions, nil
		},
		Survey: jobs.survey, EstimateBenchmark: jobs.estimateBenchmark, Attach: jobs.attach,
		CheckOwner: jobs.checkOwner, Audit: jobs.noteUser, Wake: jobs.wake,
	}}
}
