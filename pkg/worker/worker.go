package worker

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/reflection"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/base/labels"
	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	"github.com/lockstep-ml/lockstep/internal/transport/congestion"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
	"github.com/lockstep-ml/lockstep/pkg/allreduce"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
	"github.com/lockstep-ml/lockstep/pkg/worker/internal/disk"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// welcomeTimeout bounds the wait for a coordinator's answer if Config.ConnectTimeout is
// longer.
const welcomeTimeout = 3 * time.Second

// leaveTimeout is the default of Config.StopTimeout. It is short, because
// the worker must save its state and hand it over before it is killed.
const leaveTimeout = 15 * time.Second

// worker holds the parts of a running worker.
type worker struct {
	config      Config
	address     string // advertised
	incarnation string
	revoked     *secure.RevocationList
	engine      *tensor.Engine // only the agent may use it
	dataThreads int            // for decoding and encoding data
	speed       cost.Worker
	throttled   float64 // see pb.Hello
	memory      budget
	disk        *disk.Disk
	diskWatch   machine.DiskWatch
	dialer      *dialer
	tuner       congestion.Tuner // of the connections that rings use
	changed     heldout.ChangeLog
	reporter    *reporter
	times       *timeline.Recorder
	outbox      *session.Outbox

	reachability atomic.Pointer[pb.Reachability] // nil until a leader has checked it
}

// Run runs a worker until ctx ends or one of its parts fails, and returns the reason. It owns
// three goroutines: the peer service, the session with the coordinator, and the agent, which
// carries out the coordinator's orders. It does not wait for a disk that hangs.
func Run(ctx context.Context, c Config) error {
	c = c.withDefaults()
	if err := c.Validate(); err != nil {
		return err
	}
	w := &worker{config: c, reporter: &reporter{}, times: timeline.New(), outbox: session.NewOutbox(), dialer: &dialer{},
		incarnation: newIncarnation(), memory: budget{limit: c.Faults.MemoryLimit()}}
	w.dialer.known.Store(&c.Coordinators)
	w.diskWatch = machine.DiskWatch{Dirs: []string{c.DataDir}, Timeout: c.StepTimeout, Faults: c.Faults}
	return w.diskWatch.Run(ctx, func() error { return w.run(ctx) })
}

// run opens the parts of the worker, serves, and closes them.
func (w *worker) run(ctx context.Context) (err error) {
	c := w.config
	if err := w.openDisk(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, w.disk.Close()) }()
	if w.revoked, err = secure.OpenRevocations(&w.config.Secure, c.DataDir); err != nil {
		return err
	}
	if err := w.startEngine(machine.Threads(), machine.CPUs()); err != nil {
		return err
	}
	defer w.engine.Close()
	audit, err := openAudit(c.Audit)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, audit.close()) }()
	listener := c.Listener
	if listener == nil {
		if listener, err = net.Listen("tcp", c.Listen); err != nil {
			return fmt.Errorf("--listen %s: %w", c.Listen, err)
		}
	}
	defer listener.Close()
	if w.address, err = c.advertised(listener.Addr()); err != nil {
		return err
	}
	return w.serve(ctx, w.tuner.Listener(listener), audit)
}

func (w *worker) openDisk() (err error) {
	c := w.config
	w.disk, err = disk.Open(disk.Config{
		ID: c.ID, DataDir: c.DataDir, CheckpointDir: c.CheckpointDir, ContinueFrom: c.ContinueFrom, ImageCache: c.ImageCache, CopyCheckpoints: c.CopyCheckpoints,
		CacheSize: c.CacheSize, SentData: c.SentData, ShardCache: c.ShardCache, Faults: c.Faults, Log: c.Log, Outbox: w.outbox, Cluster: w.dialer,
	})
	return err
}

// serve runs the goroutines of the worker.
func (w *worker) serve(ctx context.Context, listener net.Listener, audit *audit) error {
	c := w.config
	serverCreds, err := secure.ServerCredentials(c.Secure, c.Listen)
	if err != nil {
		return err
	}
	clientCreds, err := secure.ClientCredentials(c.Secure.ToWorkers())
	if err != nil {
		return err
	}
	dial, err := secure.WorkerDialOptions(c.Secure)
	if err != nil {
		return err
	}
	serveMetrics, err := w.openMetrics()
	if err != nil {
		return err
	}
	w.dialer.options = dial
	w.dialer.endpoint = w.newEndpoint(c.Secure.DialWith(clientCreds))
	hub := allreduce.NewHub(allreduce.HubOptions{ConnectTimeout: c.ConnectTimeout, BeginTimeout: forever})
	others := &peers{exports: newExports(), hub: hub, creds: clientCreds, endpoint: w.dialer.endpoint, disk: w.disk, timeout: w.patience}
	w.reporter.work.counters = []func() uint64{w.engine.Progress(), hub.Segments}
	watch := &watchdog{reporter: w.reporter, timeout: w.patience, disk: w.diskWatch.Err, outbox: w.outbox, log: c.Log}
	server := newServer(hub, serverCreds)
	w.register(server, others)

	orders, finish := make(chan session.Order), make(chan struct{})
	s := w.newSession(hub, watch, orders, finish)
	// The session outlives ctx until the agent has left its ring and the last copies are reported.
	talking, hangUp := context.WithCancel(context.WithoutCancel(ctx))
	defer hangUp()
	a := w.newAgent(others, orders, audit)
	pb.RegisterSupervisionServer(server, a.supervision)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return serveUntilStopped(server, listener) })
	g.Go(func() error { return serveUntilStopped(server, w.dialer.endpoint.Listener()) })
	g.Go(func() error { return s.Run(talking) })
	g.Go(func() error { return serveMetrics(ctx) })
	g.Go(func() error { return w.disk.Evict(ctx) })
	g.Go(func() error { return w.disk.Memos.Save(ctx) })
	watching, stopWatching := context.WithCancel(talking)
	g.Go(func() error { return watch.run(watching) })
	g.Go(func() error {
		// Stop the server only after the agent has left its ring in an orderly way.
		defer stopWatching()
		defer w.dialer.endpoint.Stop(func() {
			server.Stop()
			hub.Stop()
		})
		defer w.finish(finish, hangUp)
		return w.disk.Replicate(func() error { return a.run(ctx) })
	})
	c.Log.Info("worker started", zap.String("id", c.ID), zap.String("address", w.address), zap.String("isa", w.config.ISA), zap.Int("threads", w.config.Threads))
	if c.Ready != nil {
		c.Ready(w.address)
	}
	return g.Wait()
}

// serveUntilStopped is server.Serve, except that a server that was stopped earlier is no error.
func serveUntilStopped(server *grpc.Server, l net.Listener) error {
	if err := server.Serve(l); !errors.Is(err, grpc.ErrServerStopped) {
		return err
	}
	return nil
}

// newAgent returns the agent, which carries out orders.
func (w *worker) newAgent(others *peers, orders <-chan session.Order, audit *audit) *agent {
	c := w.config
	return &agent{
		stopTimeout: c.StopTimeout, supervision: newSupervision(w.dialer.Online), use: w.disk.Train, released: w.disk.Released, upload: w.disk.HandOver, watch: w.disk.Watch,
		world: others, probe: others.probe, id: c.ID, threads: w.config.Threads, orders: orders, prepare: w.prepareContinuing, newest: w.disk.Newest, save: w.disk.Save, remove: w.disk.Remove,
		stores: w.disk.Stores, copies: w.disk.Copies, restore: w.disk.Restore, memory: &w.memory, outbox: w.outbox, reporter: w.reporter, times: w.times, audit: audit, log: c.Log,
		tcp: &slowStart{tuner: &w.tuner, warning: session.NewWarning("keeping TCP's window open", w.outbox)},
	}
}

// register adds the services of a worker to its server.
func (w *worker) register(server *grpc.Server, others *peers) {
	pb.RegisterFilesServer(server, w.disk.Server())
	(&peerServer{hub: others.hub, exports: others.exports, timeout: w.config.StepTimeout, model: w.disk.OpenModel, examiner: newExaminer(w), times: w.times}).register(server)
	pb.RegisterEncodingServer(server, w.newEncodingServer())
	pb.RegisterLinkMeterServer(server, linkMeter{endpoint: others.endpoint})
	pb.RegisterTunnelsServer(server, w.dialer.endpoint)
	healthpb.RegisterHealthServer(server, healthServer{health.NewServer(), &w.dialer.connected})
	reflection.Register(server)
}

// newSession returns the session with the coordinators. It ends after the last reports once finish is closed.
func (w *worker) newSession(hub *allreduce.Hub, watch *watchdog, orders chan<- session.Order, finish <-chan struct{}) *session.Session {
	c := w.config
	return &session.Session{
		Coordinators: c.Coordinators, Dial: w.dialer.options, Timeout: min(c.ConnectTimeout, welcomeTimeout), Hung: watch.hung.Load, Learn: w.learn,
		Opened: func(address string, ttl time.Duration) {
			w.dialer.leader.Store(&address)
			w.dialer.ttl.Store(int64(ttl))
			hub.SetPatience(ttl)
		},
		Checked: w.checked, CallBack: w.dialer.endpoint.CallBack, Joined: c.Learn != nil, Remember: w.disk.Memos.Put, Recall: w.disk.Recall,
		Hello: w.hello, Heartbeat: w.heartbeat(), Progress: w.reporter.take, Outbox: w.outbox, Orders: orders, Connected: &w.dialer.connected, Finish: finish, Revoke: w.revoke, Log: c.Log,
	}
}

// patience returns how long work or a transfer may stand still.
func (w *worker) patience() time.Duration {
	return max(w.config.StepTimeout, time.Duration(w.dialer.ttl.Load()))
}

// finish ends the session after the last reports, or at once if there is none.
func (w *worker) finish(session chan<- struct{}, hangUp func()) {
	close(session)
	if !w.dialer.connected.Load() {
		hangUp()
	}
}

// hello returns the message that introduces this worker and lists the states that it has: first those
// on its disk, then the one in memory, which counts as long as the worker has the job.
func (w *worker) hello() *pb.Hello {
	own, _ := labels.Parse(w.config.Labels...) // Validate has checked them
	held := w.disk.Held()
	if job, at, generation := w.reporter.held(); job != "" {
		held = append(held, &pb.Held{JobId: job, Cursor: at.cursor(), Generation: generation})
	}
	return &pb.Hello{
		WorkerId: w.config.ID, Address: w.address, Incarnation: w.incarnation,
		Isa: w.config.ISA, Threads: int32(w.config.Threads), Version: buildinfo.Version(), Edition: buildinfo.Protocol, Held: held, MemoryBytes: w.memory.limit,
		Speed: w.speed.Speed, Int8Speedup: w.speed.Int8Speedup, Int8MixedSpeedup: w.speed.Int8MixedSpeedup, MixedSpeedup: w.speed.MixedSpeedup,
		Tunnels: true, Reachability: w.reachability.Load(), Labels: own, Memos: w.disk.Memos.All(), Remembers: true, EncodingThreads: int32(w.dataThreads),
		NewestEdition: edition.Newest, AvailableMemoryBytes: w.config.Faults.AvailableMemory(), Throttled: w.throttled,
	}
}

// heartbeat returns a function that returns the messages that show that this worker is alive.
func (w *worker) heartbeat() func() *pb.Heartbeat {
	load := &load{times: w.times}
	return func() *pb.Heartbeat {
		beat := &pb.Heartbeat{Load: load.take()}
		beat.Load.Disk = w.diskSpace()
		beat.Load.AvailableMemoryBytes = w.config.Faults.AvailableMemory()
		if ends := w.config.Secure.Ends(); !ends.IsZero() {
			beat.CertificateEnds = timestamppb.New(ends)
		}
		return beat
	}
}

func (w *worker) diskSpace() *pb.Disk {
	free, total := w.config.Faults.DiskSpace(w.config.DataDir)
	return &pb.Disk{FreeBytes: free, TotalBytes: total}
}

// newIncarnation returns a random id that distinguishes this process from earlier ones of
// the same worker.
func newIncarnation() string {
	b := make([]byte, 8)
	rand.Read(b) // never fails
	return hex.EncodeToString(b)
}

// learn takes note of the coordinators that the leader has named, and returns those to call from now on.
func (w *worker) learn(members []string) []string {
	if w.config.Learn != nil {
		members = w.config.Learn(members)
	}
	w.dialer.known.Store(&members)
	return members
}
