package coordinator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	wire "github.com/lockstep-ml/lockstep/internal/transport/session"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// helloTimeout bounds the wait for the first message of a session.
const helloTimeout = 5 * time.Second

// maxElectionWait limits the wait for an election in Connect. Workers of all releases give up after 3 s.
const maxElectionWait = 2 * time.Second

// sessions implements the Sessions service.
type sessions struct {
	pb.UnimplementedSessionsServer
	c *Coordinator
}

// awaitElection waits briefly if the leader has just fallen silent. Workers may notice that before the followers do.
// One that is sent on, or back to that leader, can wait at a dead address until the next leader takes it for lost.
func (c *Coordinator) awaitElection(ctx context.Context) {
	timeout := c.conf.ElectionTimeout
	for began := time.Now(); c.leading.Load() == nil && c.stopping.Err() == nil && time.Since(began) < maxElectionWait; {
		silence := time.Since(c.raft.LastContact())
		follows := c.raft.State() == raft.Follower && c.leaderAddress() != "" && silence < timeout
		isolated := silence > 4*timeout // the others may have a leader
		if follows || isolated || ctxtime.Sleep(ctx, pollEvery) != nil {
			return
		}
	}
}

// Connect runs one session. This goroutine sends orders, and a second one receives the
// worker's messages. The second ends after Connect has returned; the coordinator waits
// for it when it stops.
func (s *sessions) Connect(stream pb.Sessions_ConnectServer) error {
	s.c.awaitElection(stream.Context())
	l := s.c.leading.Load()
	if l == nil {
		return s.c.notLeader(codes.FailedPrecondition, "coordinator "+s.c.conf.ID+" does not lead")
	}
	admitted, err := s.c.throttles.sessions.TryAcquire(stream.Context(), admitPatience)
	if err != nil {
		return status.Errorf(codes.ResourceExhausted, "coordinator %s cannot admit this worker yet: %v", s.c.conf.ID, err)
	}
	defer admitted()
	// A former leader would release workers from jobs that it does not know yet.
	if err := s.c.raft.VerifyLeader().Error(); err != nil {
		return s.c.notLeader(codes.FailedPrecondition, err.Error())
	}
	hellos := make(chan *pb.Hello, 1)
	entered := make(chan *session, 1)
	broke := make(chan error, 1)
	s.c.receivers.Add(1)
	go func() {
		defer s.c.receivers.Done()
		broke <- receive(l, stream, hellos, entered)
	}()
	hello, err := awaitHello(l, hellos, broke)
	if err != nil {
		return err
	}
	session, err := l.enter(stream.Context(), hello)
	if err != nil {
		s.c.log.Warn("worker refused", zap.String("worker", hello.WorkerId), zap.String("address", hello.Address), zap.Error(err))
		return err
	}
	entered <- session
	admitted()
	s.c.receivers.Go(func() { l.watchReachability(session) })
	err = s.send(l, session, s.c.identity.Session(stream), broke)
	l.leave(session, err)
	return err
}

func awaitHello(l *leader, hellos <-chan *pb.Hello, broke <-chan error) (*pb.Hello, error) {
	late := time.NewTimer(helloTimeout)
	defer late.Stop()
	select {
	case hello := <-hellos:
		if hello.WorkerId == "" || hello.Address == "" || hello.Incarnation == "" {
			return nil, status.Error(codes.InvalidArgument, "Hello needs worker_id, address and incarnation")
		}
		return hello, nil
	case err := <-broke:
		return nil, err
	case <-late.C:
		return nil, status.Errorf(codes.DeadlineExceeded, "no Hello within %s", helloTimeout)
	case <-l.ctx.Done():
		return nil, l.c.notLeader(codes.FailedPrecondition, "the leader changed")
	}
}

// send sends orders until the session ends. It also sends a message without an order with every
// heartbeat, so that the worker soon notices if this node hangs.
func (s *sessions) send(l *leader, session *session, stream pb.Sessions_ConnectServer, broke <-chan error) error {
	beat := time.NewTimer(session.heartbeat)
	defer beat.Stop()
	var memo *pb.Memo // the last one sent
	for {
		select {
		case m := <-session.out:
			if err := stream.Send(m); err != nil {
				return err
			}
		case <-beat.C:
			paced := l.paced.Load()
			beat.Reset(paced.heartbeat)
			m := &pb.ConnectResponse{ReconnectSpreadMs: paced.spread.Milliseconds()}
			if now := l.memos.current.Load(); now != memo && session.memos != nil {
				m.Memo, memo = now, now
			}
			if err := stream.Send(m); err != nil {
				return err
			}
		case err := <-broke:
			return err
		case <-session.ctx.Done():
			return status.Error(codes.Aborted, context.Cause(session.ctx).Error())
		case <-l.ctx.Done():
			return s.c.notLeader(codes.FailedPrecondition, "the leader changed")
		}
	}
}

// receive processes the worker's messages until the stream ends.
func receive(l *leader, stream pb.Sessions_ConnectServer, hellos chan<- *pb.Hello, entered <-chan *session) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	if first.GetHello() == nil {
		return status.Error(codes.InvalidArgument, "the first message must be Hello")
	}
	hellos <- first.GetHello()
	var s *session
	select {
	case s = <-entered:
	case <-stream.Context().Done():
		return stream.Context().Err()
	}
	for {
		m, err := stream.Recv()
		if err != nil {
			return err
		}
		l.seen(s, m, true)
		if err := l.handle(s, m); err != nil {
			return err
		}
		l.seen(s, m, false)
	}
}

// seen records that the worker is alive, whether its message is still being handled, and when its
// certificate ends.
func (l *leader) seen(s *session, m *pb.ConnectRequest, busy bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s.seen, s.busy = time.Now(), busy
	if beat := m.GetHeartbeat(); beat != nil {
		s.certificateEnds = beat.CertificateEnds
	}
}

// handle processes one message. If the state machine refuses the report, that is only
// logged, because the worker's next order corrects it. An error ends the session; it means
// that this node no longer leads.
func (l *leader) handle(s *session, m *pb.ConnectRequest) error {
	if l.ctx.Err() != nil {
		return l.c.notLeader(codes.FailedPrecondition, "the leader changed")
	}
	key := jobKey(m)
	if key == "" {
		return l.handleStatus(s, m)
	}
	worker := s.hello.WorkerId
	j, err := l.c.fsm.ByKey(key)
	if err != nil {
		l.log.Info("dropped a report", zap.String("worker", worker), zap.Error(err))
		return nil
	}
	if p := m.GetProgress(); p != nil {
		l.report(worker, j, p)
		return nil
	}
	if l.measured(s, j.ID, m) {
		return nil
	}
	op := operation(worker, j.ID, m)
	if saved, ok := op.(*cluster.Saved); ok && (saved.Known(j) || s.leaving && !saved.Copied) {
		// Workers repeat these reports in every session, and urgent ones wait behind them. The job does not
		// wait for what a worker saves while it stops, unless others can get it.
		l.saved(s, key, saved.Cursor)
		return nil
	}
	if mismatch, ok := op.(*cluster.Mismatch); ok {
		l.excuse(j, mismatch)
	}
	if b := m.GetRingBroken(); b != nil {
		l.mu.Lock()
		s.brokeLocked(j, b)
		l.mu.Unlock()
	}
	if err := l.proposeReport(worker, j.ID, op); err != nil {
		return err
	}
	if saved, ok := op.(*cluster.Saved); ok {
		l.saved(s, key, saved.Cursor)
		return nil
	}
	l.wake()
	return nil
}

// handleStatus processes a message that is not a report about one job.
func (l *leader) handleStatus(s *session, m *pb.ConnectRequest) error {
	switch {
	case m.GetRecalled() != nil:
		return l.recalled(s, m.GetRecalled())
	case m.GetHeartbeat() != nil:
		l.mu.Lock()
		s.load = m.GetHeartbeat().Load
		l.mu.Unlock()
	case m.GetLeaving() != nil:
		l.leaving(s)
	case m.GetReady() != nil:
		l.prepared(s, m.GetReady().JobId)
	case m.GetVacated() != nil:
		l.mu.Lock()
		s.vacatedLocked(generationOf{m.GetVacated().JobId, m.GetVacated().Generation})
		l.mu.Unlock()
		l.wake()
	}
	return nil
}

// proposeReport proposes a worker's report, after the progress that came before it.
func (l *leader) proposeReport(worker, job string, op cluster.Op) error {
	if before := l.pending(job); before != nil {
		if _, err := l.c.propose(before); errors.Is(err, replica.ErrNotLeading) {
			return l.c.notLeader(codes.FailedPrecondition, err.Error())
		}
	}
	_, err := l.c.propose(op)
	switch {
	case errors.Is(err, replica.ErrNotLeading):
		return l.c.notLeader(codes.FailedPrecondition, err.Error())
	case err != nil:
		l.log.Info("refused a report", zap.String("worker", worker), zap.String("report", fmt.Sprintf("%T", op)), zap.Error(err))
	}
	return nil
}

// leaving records that the worker stops.
func (l *leader) leaving(s *session) {
	l.mu.Lock()
	s.leaving, s.stopped = true, s.hello.Incarnation
	l.mu.Unlock()
	l.log.Info("worker stops", zap.String("worker", s.hello.WorkerId))
	l.wake()
}

// saved records that the worker has a checkpoint on its disk.
func (l *leader) saved(s *session, key string, at cluster.Cursor) {
	l.mu.Lock()
	s.savedLocked(key, at)
	l.mu.Unlock()
	l.wake()
}

// jobKey returns the key of the job that a message is about, or "".
func jobKey(m *pb.ConnectRequest) string {
	return cmp.Or(m.GetProgress().GetJobId(), m.GetPace().GetJobId(), m.GetNetwork().GetJobId(), m.GetCheckpointSaved().GetJobId(), m.GetRingBroken().GetJobId(),
		m.GetJobDone().GetJobId(), m.GetJobFailed().GetJobId(), m.GetNote().GetJobId(), m.GetMismatch().GetJobId())
}

// operation translates a worker's report about a job.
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
