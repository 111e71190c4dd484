package coordinator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/testing/simnet"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// patient bounds every wait in the tests. It is far longer than any wait should take.
const patient = 30 * time.Second

// group runs several coordinators in this process.
type group struct {
	// readsJobs makes the coordinators that start from now on prepare real jobs, instead of using fakePrepare.
	readsJobs bool

	t    *testing.T
	port *simnet.Port // nil for real sockets

	machine secure.Config // the certificate of workers, in a group with TLS

	ports int // the number of addresses given out on port
	peers map[string]string
	dirs  map[string]string
	nodes map[string]*node
	join  bool // the next node waits to join
	adapt []func(*Config)
}

type node struct {
	c    *Coordinator
	stop context.CancelFunc
	done chan error
}

// newGroup starts size coordinators on an in-memory network, with configurations that adapt may change.
// Call it inside synctest.Test: under fake time, waiting is free, and a busy machine causes no timeout.
func newGroup(t *testing.T, size int, adapt ...func(*Config)) *group {
	t.Helper()
	return startGroup(t, simnet.New(100*time.Microsecond).Port("127.0.0.1"), size, adapt...)
}

// newSocketGroup starts size coordinators on loopback sockets, in real time.
func newSocketGroup(t *testing.T, size int) *group {
	t.Helper()
	return startGroup(t, nil, size, func(c *Config) { c.ElectionTimeout = time.Second })
}

// startGroup starts the coordinators. At the end of the test it stops them and checks that no
// goroutine is left.
func startGroup(t *testing.T, port *simnet.Port, size int, adapt ...func(*Config)) *group {
	t.Helper()
	ignore := goleak.IgnoreCurrent()
	g := &group{t: t, port: port, peers: map[string]string{}, dirs: map[string]string{}, nodes: map[string]*node{}, adapt: adapt}
	listeners := map[string]net.Listener{}
	for i := range size {
		id := fmt.Sprintf("c%d", i+1)
		l := g.listen("")
		listeners[id], g.peers[id], g.dirs[id] = l, l.Addr().String(), filepath.Join(t.TempDir(), id)
	}
	for id, l := range listeners {
		g.start(id, l)
	}
	t.Cleanup(func() {
		for id := range g.nodes {
			g.stop(id)
		}
		if port != nil {
			time.Sleep(patient) // fake time stops with the test, so let pending timeouts expire
		}
		goleak.VerifyNone(t, ignore, goleak.IgnoreAnyFunction("github.com/hashicorp/raft.(*saturationMetric).report"),
			goleak.IgnoreTopFunction("github.com/hashicorp/raft.(*deferError).Error")) // of a proposal that a crash left unanswered
	})
	return g
}

// listen listens at an address, or at a new one if it is "".
func (g *group) listen(address string) net.Listener {
	g.t.Helper()
	if g.port != nil {
		g.ports++
		return g.port.Listen(cmp.Or(address, fmt.Sprintf("127.0.0.1:%d", 100+g.ports)))
	}
	l, err := net.Listen("tcp", cmp.Or(address, "127.0.0.1:0"))
	if err != nil {
		g.t.Fatal(err)
	}
	return l
}

// through returns security settings that dial on the group's network.
func (g *group) through(c secure.Config) secure.Config {
	if g.port != nil {
		c.Dialer = g.port
	}
	return c
}

// start starts a node; l may be nil if its port is free.
func (g *group) start(id string, l net.Listener) {
	g.t.Helper()
	if l == nil {
		l = g.listen(g.peers[id])
	}
	log := zap.NewNop()
	if testing.Verbose() {
		log = zaptest.NewLogger(g.t, zaptest.Level(zap.InfoLevel))
	}
	conf := Config{
		ID: id, Peers: g.peers, Join: g.join, DataDir: g.dirs[id], Listener: l, Log: log,
		ElectionTimeout: 200 * time.Millisecond, HeartbeatInterval: 100 * time.Millisecond,
		WorkerTTL: time.Second, ReconnectGrace: 200 * time.Millisecond, noSync: true,
	}
	for _, f := range g.adapt {
		f(&conf)
	}
	conf.Security = g.through(conf.Security)
	c, err := open(conf)
	if err != nil {
		g.t.Fatal(err)
	}
	c.checker.Prepare = fakePrepare
	if g.readsJobs {
		c.checker.Prepare = c.checker.Receive
	}
	c.files.CopyEvery, c.files.CopyTimeout = 200*time.Millisecond, time.Second
	ctx, cancel := context.WithCancel(context.Background())
	n := &node{c: c, stop: cancel, done: make(chan error, 1)}
	go func() { n.done <- c.run(ctx) }()
	g.nodes[id] = n
}

// fakePrepare accepts any text as the name of a job. Its token is the name of the file,
// and it needs 1 GB of memory per letter of the data root.
func fakePrepare(_ context.Context, r *pb.SubmitRequest) (*intake.Checked, error) {
	if len(r.JobYaml) == 0 {
		return nil, errors.New("job.yaml:1:1: no name")
	}
	return &intake.Checked{Submit: cluster.Submit{
		Name: string(r.JobYaml), Spec: r.JobYaml, TrainManifest: []byte("{}"), Lanes: 4, MinWorkers: 1, MaxWorkers: 4,
		Epochs: 2, StepsPerEpoch: 10, Records: 40, Token: r.FileName,
		Memory: 1e9 * float64(len(r.DataRoot)), About: []byte(`{"parameters":7}`),
	}}, nil
}

func (g *group) stop(id string) {
	g.t.Helper()
	n := g.nodes[id]
	delete(g.nodes, id)
	n.stop()
	select {
	case err := <-n.done:
		if err != nil {
			g.t.Errorf("%s stopped with %v", id, err)
		}
	case <-time.After(patient):
		g.t.Errorf("%s does not stop", id)
	}
}

// leader waits for a leader and returns its id.
func (g *group) leader() string {
	g.t.Helper()
	var id string
	g.eventually("a leader", func() bool {
		for name, n := range g.nodes {
			if n.c.leading.Load() != nil {
				id = name
				return true
			}
		}
		return false
	})
	return id
}

// follower returns the id of a node that knows the leader. Some nodes may learn of a
// leader only after a quorum has elected it.
func (g *group) follower() string {
	g.t.Helper()
	var follower string
	g.eventually("follower that knows its leader", func() bool {
		leader := g.leader()
		for id, n := range g.nodes {
			if id != leader && n.c.leaderAddress() == g.peers[leader] {
				follower = id
				return true
			}
		}
		return false
	})
	return follower
}

func (g *group) eventually(what string, ok func() bool) {
	g.t.Helper()
	for deadline := time.Now().Add(patient); !ok(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			g.t.Fatalf("no %s within %s", what, patient)
		}
	}
}

// dial connects to a node.
func (g *group) dial(id string) *grpc.ClientConn {
	g.t.Helper()
	return g.dialWith(secure.Config{}, id)
}

func (g *group) dialWith(security secure.Config, id string) *grpc.ClientConn {
	g.t.Helper()
	options, err := secure.DialOptions(g.through(security))
	if err != nil {
		g.t.Fatal(err)
	}
	conn, err := grpc.NewClient(g.peers[id], options...)
	if err != nil {
		g.t.Fatal(err)
	}
	g.t.Cleanup(func() { conn.Close() })
	return conn
}

func (g *group) jobs(id string) pb.JobsClient { return pb.NewJobsClient(g.dial(id)) }

func (g *group) history(id string) pb.HistoryClient { return pb.NewHistoryClient(g.dial(id)) }

func (g *group) submit(at, name string) string {
	g.t.Helper()
	r, err := g.jobs(at).Submit(g.ctx(), &pb.SubmitRequest{JobYaml: []byte(name)})
	if err != nil {
		g.t.Fatal(err)
	}
	return r.JobId
}

func (g *group) get(at, id string) *pb.Job {
	g.t.Helper()
	r, err := g.jobs(at).Get(g.ctx(), &pb.GetRequest{JobId: id})
	if err != nil {
		g.t.Fatal(err)
	}
	return r.Job
}

func (g *group) ctx() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), patient)
	g.t.Cleanup(cancel)
	return ctx
}

// worker is a fake worker with one session. It sends heartbeats unless mute is set.
type worker struct {
	t      *testing.T
	id     string
	orders chan *pb.ConnectResponse // closed when the stream ends
	cancel context.CancelFunc
	mute   atomic.Bool
	beats  atomic.Int32 // empty messages received

	mu     sync.Mutex // guards the stream's sending side
	stream pb.Sessions_ConnectClient
}

// connect opens a session at the leader.
func (g *group) connect(hello *pb.Hello) *worker {
	g.t.Helper()
	if hello.Incarnation == "" {
		hello.Incarnation = "first"
	}
	hello.Address, hello.Edition = cmp.Or(hello.Address, "127.0.0.1:1"), buildinfo.Protocol
	hello.Version = cmp.Or(hello.Version, buildinfo.Version())
	hello.NewestEdition = cmp.Or(hello.NewestEdition, buildinfo.FeatureLevel)
	ctx, cancel := context.WithCancel(g.ctx())
	stream, first := g.hello(ctx, hello)
	for first == nil { // its former process still counts as alive
		time.Sleep(20 * time.Millisecond)
		stream, first = g.hello(ctx, hello)
	}
	if first.GetWelcome().GetHeartbeatMs() != 100 {
		g.t.Fatalf("got %v, want a welcome", first)
	}
	w := &worker{t: g.t, id: hello.WorkerId, stream: stream, orders: make(chan *pb.ConnectResponse, 100), cancel: cancel}
	go func() {
		defer close(w.orders)
		for {
			m, err := stream.Recv()
			if err != nil {
				return
			}
			if m.Message == nil {
				w.beats.Add(1)
				continue
			}
			w.orders <- m
		}
	}()
	go func() {
		for ctx.Err() == nil {
			if !w.mute.Load() {
				w.try(&pb.ConnectRequest{Message: &pb.ConnectRequest_Heartbeat{}})
			}
			time.Sleep(50 * time.Millisecond)
		}
	}()
	return w
}

// hello opens a stream and returns the answer to a Hello, or nil if the worker's id is in use.
func (g *group) hello(ctx context.Context, hello *pb.Hello) (pb.Sessions_ConnectClient, *pb.ConnectResponse) {
	g.t.Helper()
	stream, err := pb.NewSessionsClient(g.dialWith(g.machine, g.leader())).Connect(ctx)
	if err == nil {
		err = stream.Send(&pb.ConnectRequest{Message: &pb.ConnectRequest_Hello{Hello: hello}})
	}
	if err != nil {
		g.t.Fatal(err)
	}
	first, err := stream.Recv()
	if err != nil && status.Code(err) != codes.AlreadyExists {
		g.t.Fatal(err)
	}
	return stream, first
}

func (w *worker) send(m *pb.ConnectRequest) {
	w.t.Helper()
	if err := w.try(m); err != nil {
		w.t.Fatalf("%s: %v", w.id, err)
	}
}

func (w *worker) try(m *pb.ConnectRequest) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.stream.Send(m)
}

// next returns the next order.
func (w *worker) next() *pb.ConnectResponse {
	w.t.Helper()
	select {
	case m, ok := <-w.orders:
		if !ok {
			w.t.Fatalf("%s: the session ended", w.id)
		}
		return m
	case <-time.After(patient):
		w.t.Fatalf("%s: no order within %s", w.id, patient)
		return nil
	}
}

// assignment returns the next order, which must be an assignment.
func (w *worker) assignment() *pb.Assignment {
	w.t.Helper()
	m := w.next()
	if m.GetAssignment() == nil {
		w.t.Fatalf("%s: not an assignment: %v", w.id, m)
	}
	return m.GetAssignment()
}

// accept answers the next order, which must be an invitation.
func (w *worker) accept() {
	w.t.Helper()
	a := w.assignment()
	if !a.Invited {
		w.t.Fatalf("%s: not an invitation: %v", w.id, a)
	}
	w.ready(a.JobId)
}

func (w *worker) ready(job string) {
	w.t.Helper()
	w.send(&pb.ConnectRequest{Message: &pb.ConnectRequest_Ready{Ready: &pb.Ready{JobId: job}}})
}

// release returns the next order, which must be a release.
func (w *worker) release() *pb.Release {
	w.t.Helper()
	m := w.next()
	if m.GetRelease() == nil {
		w.t.Fatalf("%s: not a release: %v", w.id, m)
	}
	return m.GetRelease()
}

func (w *worker) progress(a *pb.Assignment, epoch int32, step int64) {
	w.t.Helper()
	global := int64(epoch)*10 + step
	w.send(&pb.ConnectRequest{Message: &pb.ConnectRequest_Progress{Progress: &pb.Progress{
		JobId: a.JobId, Generation: a.Generation, Cursor: &pb.Cursor{Epoch: epoch, Step: step}, RecordsPerSecond: 5,
		Points: []*pb.StepPoint{{GlobalStep: global, Loss: 1 / float64(global+1)}},
	}}})
}

// crash ends a node as kill -9 would: it tells nobody and writes nothing more.
func (g *group) crash(id string) {
	g.t.Helper()
	n := g.nodes[id]
	n.c.server.Stop()
	if err := n.c.endRaft(); err != nil {
		g.t.Fatal(err)
	}
	// A node that still believed to be the leader would try to transfer its role through
	// the Raft that has ended, which may never answer.
	g.eventually("end of the leadership", func() bool { return n.c.leading.Load() == nil })
	g.stop(id)
}
