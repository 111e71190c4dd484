package worker

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"runtime"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/reflection"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/base/labels"
	"github.com/lockstep-ml/lockstep/internal/base/logtail"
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

// welcomeTimeout is the longest wait for a coordinator's reply, even if Config.ConnectTimeout is longer.
const welcomeTimeout = 3 * time.Second

// leaveTimeout is the default for Config.StopTimeout. It is short, because a worker that is shutting down must also
// save and upload its training state before it is killed.
const leaveTimeout = 15 * time.Second

// logPerHeartbeat is the maximum number of log bytes in one heartbeat. It is small, so that a long log cannot delay the
// heartbeats on a slow link, or flood a new leader.
const logPerHeartbeat = 4 << 10

// worker holds the parts of a running worker.
type worker struct {
	config      Config
	address     string // the address that the worker advertises to other machines
	incarnation string
	revoked     *secure.RevocationList
	engine      *tensor.Engine // runs the tensor kernels; only the agent, which trains the jobs, may use it
	dataThreads int            // the number of threads for decoding and encoding data
	speed       cost.Worker
	// throttled is the fraction of the time in which a CPU quota stops the worker's threads.
	throttled float64
	memory    budget
	disk      *disk.Disk
	diskWatch machine.DiskWatch
	dialer    *dialer
	// tuner adjusts the TCP settings of the connections between workers.
	tuner    congestion.Tuner
	changed  heldout.ChangeLog
	reporter *reporter
	times    *timeline.Recorder
	outbox   *session.Outbox

	// recentLog is the end of the worker's log, which the heartbeats carry to the leader. logSent is the offset up to
	// which the current session has sent it.
	recentLog logtail.Buffer
	logSent   atomic.Int64
	// logCore is the core of the caller's logger, which counts the lines that it has dropped.
	logCore zapcore.Core

	// These two are nil unless the worker has its process to itself.
	postmortem *postmortem
	cpuWait    *cpuWait

	// reachability records whether the leader can connect to this worker. It is nil until a leader has tried.
	reachability atomic.Pointer[pb.Reachability]
}

// Run runs a worker until ctx is done or one of the worker's components fails, and returns the reason. The main
// components are the gRPC server for other workers, the session with the leader, and the agent, which carries out the
// leader's orders. Run waits for their goroutines to exit, unless they are blocked on a disk that hangs.
func Run(ctx context.Context, c Config) error {
	c = c.withDefaults()
	if err := c.Validate(); err != nil {
		return err
	}
	w := &worker{config: c, reporter: &reporter{}, times: timeline.New(), outbox: session.NewOutbox(), dialer: &dialer{},
		incarnation: newIncarnation(), memory: budget{limit: c.Faults.MemoryLimit()}}
	w.logCore, w.config.Log = c.Log.Core(), w.recentLog.Tee(c.Log)
	w.dialer.known.Store(&c.Coordinators)
	w.diskWatch = machine.DiskWatch{Dirs: []string{c.DataDir}, Timeout: c.StepTimeout, Faults: c.Faults}
	return w.diskWatch.Run(ctx, func() error { return w.run(ctx) })
}

// run opens the worker's data directory, tensor engine, audit log and listener, calls serve, and closes them again.
func (w *worker) run(ctx context.Context) (err error) {
	c := w.config
	if err := w.openDisk(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, w.disk.Close()) }()
	if c.ownsProcess() {
		w.postmortem = &postmortem{id: c.ID, dir: c.DataDir, recent: &w.recentLog, log: c.Log}
		w.postmortem.report(w.outbox)
		defer w.postmortem.start(ctx)()
	}
	if w.revoked, err = secure.OpenRevocations(&w.config.Secure, c.DataDir); err != nil {
		return err
	}
	if err := w.startEngine(machine.Threads(), machine.CPUs()); err != nil {
		return err
	}
	defer w.engine.Close()
	if c.ownsProcess() {
		w.cpuWait = &cpuWait{times: w.times, threads: min(w.config.Threads, runtime.NumCPU())}
	}
	audit, err := openAudit(c.Audit)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, audit.close()) }()
	listener := c.Listener
	if listener == nil {
		if listener, err = net.Listen("tcp", c.Listen); err != nil {
			return fmt.Errorf("cannot listen on --listen %s: %w", c.Listen, err)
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
		ID: c.ID, DataDir: c.DataDir, CheckpointDir: c.CheckpointDir, ContinueFrom: c.ContinueFrom, DataCache: c.DataCache, CopyCheckpoints: c.CopyCheckpoints,
		CacheSize: c.CacheSize, SentData: c.SentData, ShardCache: c.ShardCache, Faults: c.Faults, Log: c.Log, Outbox: w.outbox, Cluster: w.dialer,
	})
	return err
}

// serve starts the worker's goroutines and waits until all of them have exited.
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
	others := &peers{exports: newExports(), hub: hub, creds: clientCreds, endpoint: w.dialer.endpoint, disk: w.disk, timeout: w.stallTimeout}
	w.reporter.work.counters = []func() uint64{w.engine.Progress(), hub.Segments}
	watch := &watchdog{reporter: w.reporter, timeout: w.stallTimeout, disk: w.diskWatch.Err, outbox: w.outbox, log: c.Log}
	server := newServer(hub, serverCreds)
	w.register(server, others)

	orders, finish := make(chan session.Order), make(chan struct{})
	s := w.newSession(hub, watch, orders, finish)
	// Keep the session with the leader open after ctx is done, until the agent has left its ring and the last
	// checkpoint uploads have been reported.
	sessionCtx, hangUp := context.WithCancel(context.WithoutCancel(ctx))
	defer hangUp()
	a := w.newAgent(others, orders, audit)
	pb.RegisterSupervisionServer(server, a.supervision)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return serveUntilStopped(server, listener) })
	g.Go(func() error { return serveUntilStopped(server, w.dialer.endpoint.Listener()) })
	g.Go(func() error { return s.Run(sessionCtx) })
	g.Go(func() error { return serveMetrics(ctx) })
	g.Go(func() error { return w.disk.Evict(ctx) })
	g.Go(func() error { return w.disk.Memos.Save(ctx) })
	watching, stopWatching := context.WithCancel(sessionCtx)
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

// serveUntilStopped calls server.Serve. It does not treat a server that has already been stopped as an error.
func serveUntilStopped(server *grpc.Server, l net.Listener) error {
	if err := server.Serve(l); !errors.Is(err, grpc.ErrServerStopped) {
		return err
	}
	return nil
}

// newAgent returns the agent, which carries out the leader's orders to join and leave jobs.
func (w *worker) newAgent(others *peers, orders <-chan session.Order, audit *audit) *agent {
	c := w.config
	return &agent{
		stopTimeout: c.StopTimeout, supervision: newSupervision(w.dialer.Online), use: w.beginJob, released: w.disk.Released, upload: w.disk.HandOver, watch: w.disk.Watch,
		world: others, prober: prober{probe: others.probe, interrupted: w.dialer.interrupted},
		id: c.ID, threads: w.config.Threads, orders: orders, prepare: w.prepareContinuing, newest: w.disk.Newest, save: w.disk.Save, remove: w.disk.Remove,
		stores: w.disk.Stores, copies: w.disk.Copies, restore: w.disk.Restore, memory: &w.memory, outbox: w.outbox, reporter: w.reporter, times: w.times, audit: audit, log: c.Log,
		tcp: &slowStart{tuner: &w.tuner, warning: session.NewWarning("keeping TCP's window open", w.outbox)},
	}
}

// beginJob is called when the worker is assigned to a job. The returned function must be called when it is free again.
func (w *worker) beginJob(job string) (done func()) {
	w.postmortem.setJob(job)
	w.cpuWait.beginJob()
	unpin := w.disk.Train(job)
	return func() {
		unpin()
		w.postmortem.setJob("")
	}
}

// register adds the services of a worker to its server.
func (w *worker) register(server *grpc.Server, others *peers) {
	pb.RegisterFilesServer(server, w.disk.Server())
	(&peerServer{exports: others.exports, timeout: w.config.StepTimeout, model: w.disk.OpenModel, examiner: newExaminer(w),
		withUnfinished: w.withUnfinished, times: w.times, cpuWait: w.cpuWait}).register(server)
	pb.RegisterEncodingServer(server, w.newEncodingServer())
	pb.RegisterLinkMeterServer(server, linkMeter{endpoint: others.endpoint})
	pb.RegisterTunnelsServer(server, w.dialer.endpoint)
	healthpb.RegisterHealthServer(server, healthServer{health.NewServer(), &w.dialer.connected})
	reflection.Register(server)
}

// newSession returns the worker's session with the leader. When the channel in the last argument is closed, the session
// sends its remaining reports and ends.
func (w *worker) newSession(hub *allreduce.Hub, watch *watchdog, orders chan<- session.Order, finish <-chan struct{}) *session.Session {
	c := w.config
	return &session.Session{
		Coordinators: c.Coordinators, Dial: w.dialer.options, Timeout: min(c.ConnectTimeout, welcomeTimeout), Hung: watch.hung.Load, Learn: w.learn,
		Opened: func(address string, ttl time.Duration) {
			w.dialer.leader.Store(&address)
			w.dialer.opened.Store(new(time.Now()))
			w.dialer.ttl.Store(int64(ttl))
			hub.SetPatience(ttl)
		},
		Checked: w.checked, CallBack: w.dialer.endpoint.CallBack, Joined: c.Learn != nil, Remember: w.disk.Memos.Put, Recall: w.disk.Recall,
		Hello: w.hello, Heartbeat: w.heartbeat(), Progress: w.reporter.take, Outbox: w.outbox, Orders: orders, Connected: &w.dialer.connected, Finish: finish, Revoke: w.revoke, Log: c.Log,
	}
}

// stallTimeout returns how long the worker's own work or a transfer may go without progress before it counts as hung.
func (w *worker) stallTimeout() time.Duration {
	return max(w.config.StepTimeout, time.Duration(w.dialer.ttl.Load()))
}

// finish asks the session to send its remaining reports and then end. If the worker is not connected to a leader,
// finish cancels the session immediately.
func (w *worker) finish(session chan<- struct{}, hangUp func()) {
	close(session)
	if !w.dialer.connected.Load() {
		hangUp()
	}
}

// hello returns the message with which this worker introduces itself to a leader. The message lists the worker's
// training states: first the checkpoints on its disk, and then the state in memory, which is valid as long as the
// worker stays assigned to that job.
func (w *worker) hello() *pb.Hello {
	own, _ := labels.Parse(w.config.Labels...) // Ignore the error: Config.Validate has already checked the labels.
	w.logSent.Store(0)                         // A new session starts with an empty log on the leader.
	held := w.disk.Held()
	if job, at, generation := w.reporter.held(); job != "" {
		held = append(held, &pb.Held{JobId: job, Cursor: at.cursor(), Generation: generation})
	}
	return &pb.Hello{
		WorkerId: w.config.ID, Address: w.address, Incarnation: w.incarnation,
		Isa: w.config.ISA, Threads: int32(w.config.Threads), Version: buildinfo.Version(), Edition: buildinfo.Protocol, Held: held, MemoryBytes: w.memory.limit,
		Speed: w.speed.Speed, Int8Speedup: w.speed.Int8Speedup, Int8MixedSpeedup: w.speed.Int8MixedSpeedup, MixedSpeedup: w.speed.MixedSpeedup,
		Tunnels: true, Reachability: w.reachability.Load(), Labels: own, Memos: w.disk.Memos.All(), Remembers: true, EncodingThreads: int32(w.dataThreads),
		NewestEdition: buildinfo.FeatureLevel, AvailableMemoryBytes: w.config.Faults.AvailableMemory(), Throttled: w.throttled, Machine: machine.ID(), Cpus: machine.AllowedCPUs(),
	}
}

// heartbeat returns a function that builds the worker's next heartbeat message.
func (w *worker) heartbeat() func() *pb.Heartbeat {
	load := &load{times: w.times}
	return func() *pb.Heartbeat {
		beat := &pb.Heartbeat{Load: load.take()}
		text, next := w.recentLog.From(w.logSent.Load(), logPerHeartbeat)
		beat.Log = text
		w.logSent.Store(next)
		beat.Load.CpuWait = w.cpuWait.recent()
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
	rand.Read(b) // crypto/rand.Read never returns an error.
	return hex.EncodeToString(b)
}

// learn stores the coordinator addresses that the leader has sent, after passing them through Config.Learn. It returns
// the addresses to use from now on.
func (w *worker) learn(members []string) []string {
	if w.config.Learn != nil {
		members = w.config.Learn(members)
	}
	w.dialer.known.Store(&members)
	return members
}
