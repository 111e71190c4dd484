package sessions

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/lockstep-ml/lockstep/internal/base/logtail"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/perf/placement"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// queueLength is the maximum number of unsent orders for one worker. If the queue is full, the worker is disconnected,
// so that a slow worker never blocks the leader.
const queueLength = 256

// errSuperseded is the reason for ending a session when the same worker opens a new session.
var errSuperseded = errors.New("the worker has reconnected, so its previous connection was closed")

// session is the leader's record of one worker. Its states are:
//
//	           Enter                 leave (stream broke, timed out, too slow)
//	(unknown) -------> connected -----------------------------------------> left
//	                       ^                                                 |
//	                       +------------------- Enter -----------------------+
//
// Table.mu guards all fields except out, ctx, log and sealer.
type session struct {
	hello     *pb.Hello
	release   string          // the worker's lockstep release, parsed from hello.Version
	cores     placement.Cores // the worker's CPUs, from hello; the current wait for them is in load
	out       chan *pb.ConnectResponse
	ctx       context.Context // is canceled when the session ends
	cancel    context.CancelCauseFunc
	connected bool
	timedOut  bool // true if the leader ended the session because the heartbeats stopped
	// leaving is true if the worker is shutting down, and only reports the work that it is finishing. Only the
	// receiving goroutine sets it.
	leaving bool
	// stopped is the incarnation (the id of one worker process) with which this worker last announced that it was
	// shutting down. It carries over from the worker's earlier sessions.
	stopped   string
	opened    time.Time
	heartbeat time.Duration // the heartbeat interval that was sent to the worker
	// minTTL is a lower bound for this worker's timeout. It exceeds Config.WorkerTTL only for a worker that runs at low
	// priority.
	minTTL time.Duration
	seen   time.Time // when the worker's last message arrived
	// busy is true while the worker's last message is being handled. Later messages are not read meanwhile, so the
	// worker must not time out.
	busy         bool
	left         time.Time
	throughput   cluster.Pace
	throughputAt time.Time
	network      cluster.Network
	paces, steps placement.Meter // running averages of the reported throughput and step times
	networkAt    time.Time
	// invited is the key of the job that the worker was last invited to join. ready is the key of the job that the
	// worker has finished preparing, and readyAt is when the leader received that report.
	invited, ready string
	readyAt        time.Time
	load           *pb.Load       // the load in the worker's last heartbeat
	log            logtail.Buffer // the end of the worker's log, from its heartbeats
	// certificateEnds is when the worker's certificate expires, or nil if the worker has no certificate.
	certificateEnds *timestamppb.Timestamp
	reach           reachability
	tunnels         atomic.Int32 // counts the open tunnels that this worker has requested
	// held maps a job's key to the position of the most advanced training state that the worker has for that job. The
	// following maps also use job keys.
	held   map[string]cluster.Cursor
	saved  map[string]cluster.Cursor // the position of the worker's most advanced checkpoint on disk, by job key
	joined map[string]uint64         // the last generation (set of workers) of each job that included this worker
	// assigned has an entry for each job that the worker may be working on. The value is the last generation (set of
	// workers) that was sent to the worker, or 0 if the worker already had the job when it connected.
	assigned map[string]uint64
	// finishing contains the jobs that the worker was ordered to leave after finishing its current step.
	finishing map[string]bool
	handOvers map[string]handOver
	// These fields track the suspension of a job. The field saving is the last order to checkpoint and leave the job.
	// The field vacated is the last such order that the worker has confirmed.
	saving  saveOrder
	vacated generationOf
	// discards is the generation whose last step the worker need not save if the job is cancelled.
	discards generationOf

	sealer    *memoSealer // nil unless the worker is trusted to store recovery data
	recalling bool        // true while the leader waits for the worker to return its records of finished jobs (receipts)
}

// noteHeld records the training states that the worker listed in its Hello message.
func (s *session) noteHeld() {
	for _, h := range s.hello.Held {
		s.held[h.JobId], s.joined[h.JobId] = convert.FromCursor(h.Cursor), h.Generation
		s.assigned[h.JobId] = 0
		if h.Generation == 0 {
			s.saved[h.JobId] = convert.FromCursor(h.Cursor)
		}
	}
}

func (s *session) leaveLocked(at time.Time, why error) {
	if s.connected {
		s.connected, s.left = false, at
	}
	s.cancel(why)
}

// alive reports whether the worker is considered alive. A connected worker must have been heard from within WorkerTTL,
// and a disconnected worker has ReconnectGrace to return.
func (s *session) alive(now time.Time, conf *Config) bool {
	if s.leaving {
		return false
	}
	if s.connected {
		return s.busy || now.Sub(s.seen) < max(conf.WorkerTTL, s.minTTL)
	}
	return now.Sub(s.left) < conf.ReconnectGrace
}

// holdsLocked records that the worker has a job's training state at the given position or later.
func (s *session) holdsLocked(job string, at cluster.Cursor) {
	if known, ok := s.held[job]; !ok || at.Compare(known) > 0 {
		s.held[job] = at
	}
}

// brokeLocked records which training state the worker still has after its all-reduce ring broke. That state may be
// older than the worker reported before, if a checkpoint on its disk turned out to be corrupt.
func (s *session) brokeLocked(j *cluster.Job, b *pb.RingBroken) {
	if saved, ok := s.saved[j.Key]; ok && b.Generation == j.Generation && (b.Held == nil || convert.FromCursor(b.Held).Compare(saved) < 0) {
		delete(s.saved, j.Key)
		delete(s.held, j.Key)
	}
	if b.Held != nil {
		s.holdsLocked(j.Key, convert.FromCursor(b.Held))
	}
}

// savedLocked records that the worker has a checkpoint of the job at the given position on its disk.
func (s *session) savedLocked(job string, at cluster.Cursor) {
	s.holdsLocked(job, at)
	if known, ok := s.saved[job]; !ok || at.Compare(known) > 0 {
		s.saved[job] = at
	}
}

// sendLocked queues an order. If the queue is full, it ends the session.
func (s *session) sendLocked(m *pb.ConnectResponse) {
	select {
	case s.out <- m:
	default:
		s.leaveLocked(time.Now(), errors.New("the worker was disconnected, because it reads the leader's messages too slowly"))
	}
}
