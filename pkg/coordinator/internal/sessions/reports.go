package sessions

import (
	"cmp"
	"errors"
	"fmt"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	wire "github.com/lockstep-ml/lockstep/internal/transport/session"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// handle processes one message from a worker. If the state machine rejects the worker's report, handle only logs that,
// because the worker's next order corrects the situation. An error means that this node is no longer the leader, and
// ends the session.
func (srv *Server) handle(s *session, m *pb.ConnectRequest) error {
	if srv.ctx.Err() != nil {
		return srv.NotLeader(codes.FailedPrecondition, "the cluster's leader changed, so the worker must reconnect")
	}
	key := jobKey(m)
	if key == "" {
		return srv.handleStatus(s, m)
	}
	worker := s.hello.WorkerId
	j, err := srv.State.ByKey(key)
	if err != nil {
		srv.Log.Info("dropped a report", zap.String("worker", worker), zap.Error(err))
		return nil
	}
	if p := m.GetProgress(); p != nil {
		srv.Progress.Report(worker, j, p)
		return nil
	}
	if srv.recordMeasurement(s, j.ID, m) {
		return nil
	}
	op := operation(worker, j.ID, m)
	if saved, ok := op.(*cluster.Saved); ok && (saved.Known(j) || s.leaving && !saved.Copied) {
		// Skip the Raft commit for a checkpoint that is already known. Workers repeat these reports in every new
		// session, and urgent reports would queue behind them. Also skip a checkpoint that exists only on a worker that
		// is shutting down, so that the job does not wait for that worker to return.
		srv.recordSaved(s, key, saved.Cursor)
		return nil
	}
	if mismatch, ok := op.(*cluster.Mismatch); ok {
		srv.clearBlameInMixedRing(j, mismatch)
	}
	if b := m.GetRingBroken(); b != nil {
		srv.mu.Lock()
		s.brokeLocked(j, b)
		srv.mu.Unlock()
	}
	if err := srv.proposeReport(worker, j.ID, op); err != nil {
		return err
	}
	if saved, ok := op.(*cluster.Saved); ok {
		srv.recordSaved(s, key, saved.Cursor)
		return nil
	}
	srv.Wake()
	return nil
}

// handleStatus processes a message that is not a training report, such as a heartbeat.
func (srv *Server) handleStatus(s *session, m *pb.ConnectRequest) error {
	switch {
	case m.GetRecalled() != nil:
		return srv.handleRecalled(s, m.GetRecalled())
	case m.GetHeartbeat() != nil:
		srv.mu.Lock()
		s.load = m.GetHeartbeat().Load
		srv.mu.Unlock()
		_, _ = s.log.Write(m.GetHeartbeat().Log) // Writing to the buffer cannot fail.
	case m.GetLeaving() != nil:
		srv.recordLeaving(s)
	case m.GetReady() != nil:
		srv.recordReady(s, m.GetReady().JobId)
	case m.GetVacated() != nil:
		srv.mu.Lock()
		s.vacatedLocked(generationOf{m.GetVacated().JobId, m.GetVacated().Generation})
		srv.mu.Unlock()
		srv.Wake()
	}
	return nil
}

// proposeReport commits a worker's report through Raft. It first commits the job's pending progress, so that the log
// keeps the order in which the reports arrived.
func (srv *Server) proposeReport(worker, job string, op cluster.Op) error {
	if before := srv.Progress.TakeUncommitted(job); before != nil {
		if _, err := srv.Propose(before); errors.Is(err, replica.ErrNotLeading) {
			return srv.NotLeader(codes.FailedPrecondition, err.Error())
		}
	}
	_, err := srv.Propose(op)
	switch {
	case errors.Is(err, replica.ErrNotLeading):
		return srv.NotLeader(codes.FailedPrecondition, err.Error())
	case err != nil:
		srv.Log.Info("refused a report", zap.String("worker", worker), zap.String("report", fmt.Sprintf("%T", op)), zap.Error(err))
	}
	return nil
}

// recordLeaving records that the worker has begun to shut down.
func (srv *Server) recordLeaving(s *session) {
	srv.mu.Lock()
	s.leaving, s.stopped = true, s.hello.Incarnation
	srv.mu.Unlock()
	srv.Log.Info("worker stops", zap.String("worker", s.hello.WorkerId))
	srv.Wake()
}

// recordSaved records that the worker has a checkpoint on its disk.
func (srv *Server) recordSaved(s *session, key string, at cluster.Cursor) {
	srv.mu.Lock()
	s.savedLocked(key, at)
	srv.mu.Unlock()
	srv.Wake()
}

// jobKey returns the key of the job that m reports on, or "" if m is not such a report.
func jobKey(m *pb.ConnectRequest) string {
	return cmp.Or(m.GetProgress().GetJobId(), m.GetPace().GetJobId(), m.GetNetwork().GetJobId(), m.GetCheckpointSaved().GetJobId(), m.GetRingBroken().GetJobId(),
		m.GetJobDone().GetJobId(), m.GetJobFailed().GetJobId(), m.GetNote().GetJobId(), m.GetMismatch().GetJobId())
}

// operation converts a worker's report about a job to the operation that records the report in the replicated state.
func operation(worker, job string, m *pb.ConnectRequest) cluster.Op {
	switch m := m.Message.(type) {
	case *pb.ConnectRequest_CheckpointSaved:
		r := m.CheckpointSaved
		return &cluster.Saved{Job: job, Worker: worker, Cursor: convert.FromCursor(r.Cursor), SHA256: convert.Truncate(r.Sha256), Bytes: r.Bytes, Copied: r.Copied, Key: r.JobId}
	case *pb.ConnectRequest_Mismatch:
		r := m.Mismatch
		return &cluster.Mismatch{Job: job, Key: r.JobId, Worker: worker, Suspects: r.SuspectWorkerIds, Outvoted: r.Outvoted, Error: convert.Truncate(r.Error)}
	case *pb.ConnectRequest_RingBroken:
		r := m.RingBroken
		return &cluster.Broken{Job: job, Generation: r.Generation, Blame: cluster.Blame{
			Worker: worker, Suspect: convert.Truncate(r.SuspectWorkerId), Error: convert.Truncate(r.Error),
		}}
	case *pb.ConnectRequest_JobDone:
		r := m.JobDone
		return &cluster.Done{Job: job, Generation: r.Generation, WeightsSHA: convert.Truncate(r.WeightsSha256), History: convert.FromHistory(r.History), Stopped: convert.Truncate(r.Stopped)}
	case *pb.ConnectRequest_JobFailed:
		r := m.JobFailed
		return &cluster.Fail{Job: job, Generation: r.Generation, Worker: worker, Error: convert.Truncate(r.Error), WorkerOnly: r.WorkerOnly, History: new(convert.FromHistory(r.History))}
	}
	topic := convert.Truncate(m.GetNote().GetTopic())
	return &cluster.Note{Job: job, Worker: worker, Message: convert.Truncate(m.GetNote().GetMessage()), Topic: topic, Lasting: topic == wire.TopicUnderflow}
}

// recordReady records that a worker has finished preparing a job that it was invited to join. If the invitation has
// been withdrawn, possibly during an earlier session, the next round of orders releases the worker from the job.
func (srv *Server) recordReady(s *session, key string) {
	j, err := srv.State.ByKey(key)
	srv.mu.Lock()
	defer srv.mu.Unlock()
	if _, known := s.assigned[key]; !known {
		s.assigned[key] = 0
	}
	if err == nil && j.Invitation(s.hello.WorkerId) != nil && s.ready != key {
		s.ready, s.readyAt = key, srv.Now()
	}
	srv.Wake()
}

// handleRecalled processes the receipts of finished jobs that a worker returns in response to a Recall. The worker can
// then be given jobs again.
func (srv *Server) handleRecalled(s *session, answer *pb.Recalled) error {
	if s.sealer == nil {
		return nil
	}
	if err := srv.recoverFrom(s.hello.WorkerId, answer.Receipts...); err != nil {
		return err
	}
	srv.mu.Lock()
	s.recalling = false
	srv.mu.Unlock()
	srv.Wake()
	return nil
}
