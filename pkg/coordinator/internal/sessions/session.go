package sessions

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/lockstep-ml/lockstep/internal/perf/placement"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// queueLength is the number of orders that may wait to be sent to one worker. If the
// queue is full the worker is dropped, so that it never blocks the leader.
const queueLength = 256

// errSuperseded ends a session when its worker opens another.
var errSuperseded = errors.New("the worker opened another session")

// session is one worker as the leader sees it. It moves through
//
//	           enter                 leave (stream broke, silent, too slow)
//	(unknown) -------> connected -----------------------------------------> left
//	                       ^                                                 |
//	                       +------------------- enter -----------------------+
//
// The table's lock guards all but out, ctx and sealer.
type session struct {
	hello        *pb.Hello
	release      string // of hello.Version
	out          chan *pb.ConnectResponse
	ctx          context.Context // ends with the session
	cancel       context.CancelCauseFunc
	connected    bool
	leaving      bool   // the worker stops, and only reports what it finishes; set by the goroutine that receives
	stopped      string // the last incarnation of the worker that was leaving, also in an earlier session
	opened       time.Time
	heartbeat    time.Duration // the interval that the worker was told
	minTTL       time.Duration // replaces a shorter Config.WorkerTTL
	seen         time.Time     // when its last message arrived
	busy         bool          // that message is being committed, so later ones wait unread
	left         time.Time
	throughput   cluster.Pace
	throughputAt time.Time
	network      cluster.Network
	paces, steps placement.Meter // average the reports for throughput and network
	networkAt    time.Time
	// invited is the key of the job to which the last assignment only invited it, and ready that of the job whose
	// invitation it answered at readyAt, by the leader's clock.
	invited, ready string
	readyAt        time.Time
	load           *pb.Load // the last one reported
	// certificateEnds is when the worker's certificate ends; nil if it has none.
	certificateEnds *timestamppb.Timestamp
	reach           reachability
	tunnels         atomic.Int32 // that it has requested, and that have not ended
	// These maps have the keys of jobs.
	held   map[string]cluster.Cursor
	saved  map[string]cluster.Cursor // the part of held that is on the worker's disk
	joined map[string]uint64         // see cluster.Worker
	// assigned maps each job that the worker may be working on to the last generation
	// that was assigned to it, or 0 if the worker already had the job when it connected.
	assigned map[string]uint64
	// finishing has the jobs whose release allowed the worker to finish its step.
	finishing map[string]bool
	handOvers map[string]handOver
	// saving is the last order to save a suspended job, and vacated the last that the worker has answered.
	saving  saveOrder
	vacated generationOf

	sealer    *memoSealer // nil unless the worker may carry memos
	recalling bool        // it has yet to answer a Recall
}

// noteHeld records the states that the worker of a new session has announced.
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

// alive reports whether the worker counts as alive.
func (s *session) alive(now time.Time, conf *Config) bool {
	if s.leaving {
		return false
	}
	if s.connected {
		return s.busy || now.Sub(s.seen) < max(conf.WorkerTTL, s.minTTL)
	}
	return now.Sub(s.left) < conf.ReconnectGrace
}

// holdsLocked records that the worker has the state at this cursor, or a later one.
func (s *session) holdsLocked(job string, at cluster.Cursor) {
	if known, ok := s.held[job]; !ok || at.Compare(known) > 0 {
		s.held[job] = at
	}
}

// brokeLocked records the state that the worker has after its ring broke. That may be less than it
// had announced, if a checkpoint on its disk was damaged.
func (s *session) brokeLocked(j *cluster.Job, b *pb.RingBroken) {
	if saved, ok := s.saved[j.Key]; ok && b.Generation == j.Generation && (b.Held == nil || convert.FromCursor(b.Held).Compare(saved) < 0) {
		delete(s.saved, j.Key)
		delete(s.held, j.Key)
	}
	if b.Held != nil {
		s.holdsLocked(j.Key, convert.FromCursor(b.Held))
	}
}

// savedLocked records that the worker has the state at this cursor on its disk.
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
		s.leaveLocked(time.Now(), errors.New("too slow: its queue of orders is full"))
	}
}
