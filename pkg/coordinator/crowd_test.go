package coordinator

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/testing/simnet"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	wire "github.com/lockstep-ml/lockstep/internal/transport/session"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/pacing"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// crowd is three coordinators with TLS, and workers that run the real session on the machine "lab".
type crowd struct {
	*group
	network   *simnet.Network
	lab       *simnet.Port
	connected []atomic.Bool
	dials     atomic.Int32 // connections that workers have opened to coordinators
	dark      sync.Map     // the addresses of coordinators whose machine is off: workers hear nothing from them
}

func (c *crowd) DialContext(ctx context.Context, network, to string) (net.Conn, error) {
	dark := func() bool { _, off := c.dark.Load(to); return off }
	if dark() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	conn, err := c.lab.DialContext(ctx, network, to)
	if err != nil {
		return nil, err
	}
	c.dials.Add(1)
	closed := make(chan struct{})
	return &fadingConn{Conn: conn, dark: dark, closed: closed, close: sync.OnceFunc(func() { close(closed) })}, nil
}

// fadingConn reports nothing, not even its end, once its peer is dark.
type fadingConn struct {
	net.Conn
	dark   func() bool
	closed <-chan struct{}
	close  func()
}

func (c *fadingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.dark() {
		<-c.closed
		return 0, net.ErrClosed
	}
	return n, err
}

func (c *fadingConn) Write(b []byte) (int, error) {
	if c.dark() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func (c *fadingConn) Close() error {
	c.close()
	return c.Conn.Close()
}

const crowdLatency = 100 * time.Microsecond

// newCrowd returns once the jobs run, each on four workers.
func newCrowd(t *testing.T, workers, jobs int) *crowd {
	dir := t.TempDir()
	if err := errors.Join(secure.GenerateCA(dir, time.Now()), secure.Issue(dir, "machine", nil, time.Now())); err != nil {
		t.Fatal(err)
	}
	c := &crowd{network: simnet.New(crowdLatency), connected: make([]atomic.Bool, workers)}
	c.lab = c.network.Port("lab")
	c.group = startGroup(t, c.network.Port("127.0.0.1"), 3, func(conf *Config) {
		conf.Security, conf.ElectionTimeout, conf.HeartbeatInterval, conf.WorkerTTL, conf.ReconnectGrace = secure.Files(dir, "machine"), 0, 0, 0, 0
	})
	c.machine = secure.Files(dir, "machine")
	c.startWorkers()
	c.eventually("sessions", c.allConnected)
	for range jobs {
		if _, err := c.nodes[c.leader()].c.propose(&cluster.Submit{Name: "a", Lanes: 4, MinWorkers: 4, MaxWorkers: 4, Epochs: 2, StepsPerEpoch: 10}); err != nil {
			t.Fatal(err)
		}
	}
	c.eventually("running jobs", func() bool { return c.undisturbed() == jobs })
	return c
}

func (c *crowd) startWorkers() {
	security := c.machine
	security.Dialer = c
	dial, err := secure.WorkerDialOptions(security)
	if err != nil {
		c.t.Fatal(err)
	}
	var running sync.WaitGroup
	c.t.Cleanup(running.Wait)
	orders := make(chan wire.Order, 10*len(c.connected))
	for i := range c.connected {
		hello := &pb.Hello{WorkerId: fmt.Sprint("w", i), Address: "lab:1", Incarnation: "1", Edition: buildinfo.Protocol}
		s := &wire.Session{
			Coordinators: []string{c.peers["c1"], c.peers["c2"], c.peers["c3"]}, Dial: dial, Timeout: 3 * time.Second,
			Hello: func() *pb.Hello { return hello }, Heartbeat: func() *pb.Heartbeat { return nil }, Progress: func(bool) *pb.Progress { return nil },
			Outbox: wire.NewOutbox(), Orders: orders, Connected: &c.connected[i], Log: zap.NewNop(),
		}
		running.Go(func() { _ = s.Run(c.t.Context()) })
	}
}

func (c *crowd) allConnected() bool {
	for i := range c.connected {
		if !c.connected[i].Load() {
			return false
		}
	}
	return true
}

// undisturbed returns the number of jobs that run in their first generation.
func (c *crowd) undisturbed() (n int) {
	for _, j := range c.nodes[c.leader()].c.fsm.Recent() {
		if j.Phase == cluster.Running && j.Generation == 1 {
			n++
		}
	}
	return n
}

// Latency stands in for CPU time here: each handshake holds its slot for a round trip, so that the workers
// queue for longer than WorkerTTL, and some are refused.
func TestCrowdQueuesForANewLeader(t *testing.T) {
	tier.From(t, tier.CI)
	synctest.Test(t, func(t *testing.T) {
		const workers, roundTrip = 240, 240 * time.Millisecond
		c := newCrowd(t, workers, workers/4)
		c.network.Slow("lab", "127.0.0.1", roundTrip/2)
		crashed := time.Now()
		c.crash(c.leader())
		node := c.nodes[c.leader()].c
		term := node.raft.CurrentTerm()
		c.eventually("sessions", c.allConnected)

		// The workers begin their handshakes during the election, whose length is random, so count from the crash. With
		// the limit on handshakes, admitting them all takes at least 5.3 s of fake time.
		if took := time.Since(crashed); took < node.conf.WorkerTTL+2*time.Second {
			t.Errorf("all workers were admitted within %s: nothing bounds them", took)
		}
		time.Sleep(2 * time.Second)
		if n := c.undisturbed(); n != workers/4 || node.raft.CurrentTerm() != term {
			t.Errorf("%d of %d jobs kept their generation; the term went from %d to %d", n, workers/4, term, node.raft.CurrentTerm())
		}
	})
}

// A leader that has been there all along also waits for workers whose connections broke all at once.
func TestCrowdQueuesAfterAnOutage(t *testing.T) {
	tier.From(t, tier.CI)
	synctest.Test(t, func(t *testing.T) {
		const workers = 160
		c := newCrowd(t, workers, workers/4)
		l := c.nodes[c.leader()].c.leading.Load()
		c.eventually("calm", func() bool { return !l.sessions.Admitting() })
		time.Sleep(planEvery)
		c.network.Slow("lab", "127.0.0.1", 30*time.Millisecond)
		l.sessions.DisconnectAll(errors.New("a router restarts"))
		time.Sleep(l.c.conf.ReconnectGrace + planEvery)
		if c.allConnected() {
			t.Fatal("the workers did not have to queue")
		}
		c.eventually("sessions", c.allConnected)
		time.Sleep(2 * time.Second)
		if n := c.undisturbed(); n != workers/4 {
			t.Errorf("%d of %d jobs kept their generation", n, workers/4)
		}
	})
}

// Workers try the old leader again before they spread out. The new one knows nothing of those that are idle, and
// waits only for WorkerTTL until the first ones arrive.
func TestCrowdSurvivesALeaderWithoutPower(t *testing.T) {
	tier.From(t, tier.CI)
	synctest.Test(t, func(t *testing.T) {
		const workers, jobs = pacing.Unspread + 20, 2
		c := newCrowd(t, workers, jobs)
		time.Sleep(time.Second) // for a heartbeat with the spread
		old := c.leader()
		c.dark.Store(c.peers[old], true)
		began := time.Now()
		c.crash(old)
		l := c.nodes[c.leader()].c.leading.Load()
		c.eventually("a session", func() bool { return len(l.view(time.Now()).Workers) > 0 })
		limit := max(l.c.conf.WorkerTTL+l.c.conf.ElectionTimeout, l.since.Sub(began)+1500*time.Millisecond) // split votes take longer
		if took := time.Since(began); took > limit {
			t.Errorf("the first worker returned after %s, but a new leader may settle after %s", took, limit)
		}
		time.Sleep(3 * time.Second)
		if n := c.undisturbed(); n != jobs || !c.allConnected() {
			t.Errorf("%d of %d jobs kept their generation", n, jobs)
		}
	})
}

// A few workers find the new leader within one backoff, with at most one handshake for each coordinator.
func TestFewWorkersDoNotQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const workers = 8
		c := newCrowd(t, workers, workers/4)
		old := c.leader()
		c.dials.Store(0)
		c.crash(old)
		l := c.nodes[c.leader()].c.leading.Load()
		c.eventually("settled leader", func() bool { return l.view(time.Now()).Settled })
		if took := time.Since(l.since); took > 2*time.Second || c.dials.Load() > 2*workers {
			t.Errorf("settled %s after the election, with %d connections", took, c.dials.Load())
		}

		time.Sleep(crowdLatency) // the last welcome may still be on its way
		synctest.Wait()
		if !c.allConnected() {
			t.Error("the leader settled before all workers had a session")
		}
	})
}

func TestPacingFollowsTheSize(t *testing.T) {
	conf := Config{}.withDefaults()
	if p := pacing.For(10, 5, conf.HeartbeatInterval, conf.WorkerTTL); p.Heartbeat != conf.HeartbeatInterval || p.Watch != watchEvery || p.Spread != 0 || p.Rest > planEvery/10 {
		t.Errorf("a small cluster is slowed down: %+v", p)
	}
	if p := pacing.For(100_000, 10_000, conf.HeartbeatInterval, conf.WorkerTTL); 3*p.Heartbeat != conf.WorkerTTL || p.Watch != pacing.MaxWatch || p.Rest > time.Second {
		t.Errorf("a large cluster has %+v", p)
	}
}

// Workers notice the loss before the election has ended. None may then wait at the old leader's address for so
// long that the new leader takes it for lost.
func TestFewWorkersSurviveALeaderWithoutPower(t *testing.T) {
	for range tier.Pick(1, 100) {
		synctest.Test(t, func(t *testing.T) {
			const workers, jobs = 4, 1
			c := newCrowd(t, workers, jobs)
			old := c.leader()
			c.dark.Store(c.peers[old], true)
			c.crash(old)
			c.leader()

			time.Sleep(10 * time.Second)
			if c.undisturbed() != jobs || !c.allConnected() {
				t.Error("the job has lost a worker")
			}
		})
	}
}
