package coordinator

import (
	"context"
	"strings"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/sessions"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// These strings describe where the data of a cluster.Reconcile operation were recovered from. The last two are prefixes
// that are followed by a node's name. They are stored in Raft logs and backups, so they must never change.
const (
	backupSource = "a backup"
	workerSource = sessions.WorkerSource
	formerSource = "former coordinator "
)

// recovery implements the Recovery service. Its handler runs only on the leader.
type recovery struct {
	pb.UnimplementedRecoveryServer
	jobs *jobs
}

// Report summarizes the recovery after the cluster was reset to an older state, for example by restoring a backup. It
// lists what was restored, what workers and former coordinators have contributed since, and what is still lost.
func (r *recovery) Report(context.Context, *pb.ReportRequest) (*pb.ReportResponse, error) {
	l, err := r.jobs.leader()
	if err != nil {
		return nil, err
	}
	state, out := l.c.fsm.Clone(), &pb.ReportResponse{}
	for _, f := range state.Recovery().Findings {
		m := &pb.Finding{At: convert.ToTime(f.At), Source: f.Source, Jobs: int64(f.Jobs), JobIds: f.Named, Datasets: f.Data, Revoked: f.Revoked}
		if strings.HasPrefix(f.Source, workerSource) || strings.HasPrefix(f.Source, formerSource) {
			out.Found = append(out.Found, m)
		} else {
			out.CameBack = append(out.CameBack, m)
		}
	}
	if n := len(out.CameBack); n > 0 && state.Recovery().Unfinished {
		out.CameBack[n-1].Source += " (unfinished; repeat the restore if it has stopped)"
	}
	for _, t := range state.Recovery().Lost {
		out.Lost = append(out.Lost, &pb.LostJob{Id: t.ID, Owner: t.Owner, SubmittedAt: convert.ToTime(t.SubmittedAt)})
	}
	l.c.files.ReportMissing(state, out)
	l.sessions.ReportWorkers(state, out)
	return out, nil
}

// reconcile commits, in order, operations that merge recovered data into the state. Its error is a gRPC status.
func (c *Coordinator) reconcile(ops ...*cluster.Reconcile) error {
	for _, op := range ops {
		if _, err := c.propose(op); err != nil {
			return c.toStatus(err)
		}
	}
	if len(ops) > 0 {
		c.log.Warn("the cluster's state was reset to an earlier one, for example by restoring a backup. "+
			"Run `lockstep cluster report` to see what was recovered and what is lost", zap.String("source", ops[0].Source))
	}
	return nil
}

// commitStateReset checks whether this node's data were reset to an older state, for example by starting from a copy of the
// data directory, and commits that fact if so. A new leader must call it before assigning any job id, because ids may
// have been used that the older state does not contain.
func (c *Coordinator) commitStateReset() error {
	return c.raft.Returned(func(how string) error { return c.reconcile(&cluster.Reconcile{Source: how, WentBack: true}) })
}
