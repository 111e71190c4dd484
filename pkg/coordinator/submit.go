package coordinator

import (
	"context"
	"math"

	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/calls"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/jobcheck"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/planning"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/sessions"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// admits returns an error if the limits of its user keep a job out, before its data are read.
func (c *Coordinator) admits(ctx context.Context, r *pb.SubmitRequest) error {
	user := auth.UserOf(ctx).Name
	if r.ValidateOnly || c.fsm.Admits(user, r.RequestId, math.MaxInt) == nil || calls.MayAttach(c.fsm.Clone(), user, r.AttachKey) {
		return nil
	}
	head, _ := c.intake.Read(ctx, intake.Request{Job: r}) // receive reports an error
	return c.fsm.Admits(user, r.RequestId, head.MinWorkers)
}

// newChecker connects package jobcheck to this node.
func (c *Coordinator) newChecker() *jobcheck.Checker {
	conf := c.conf
	return jobcheck.New(jobcheck.Config{
		ID: conf.ID, Listen: conf.Listen, Advertise: conf.Advertise, Threads: conf.Threads, SubmitTimeout: conf.SubmitTimeout,
		SharedCache: conf.SharedCache, BaseInPlace: conf.BaseInPlace, Cache: conf.preparedDir(), Parallel: conf.Children.Parallel,
		SelfTest: conf.selfTest, LocalFiles: c.filesFor,
		Intake: c.intake, Files: c.files, State: c.fsm, Log: c.log, DialWorker: c.connTo, CanQueue: c.canQueue, Status: c.toStatus,
		Workers: func() jobcheck.Workers {
			if l := c.leading.Load(); l != nil {
				return knownWorkers{l.sessions, l.surveyor}
			}
			return nil
		},
	})
}

// knownWorkers implements jobcheck.Workers.
type knownWorkers struct {
	*sessions.Table
	*planning.Surveyor
}
