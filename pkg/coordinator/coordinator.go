package coordinator

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/reflection"

	"github.com/lockstep-ml/lockstep/internal/base/logtail"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/perf/slowlink"
	"github.com/lockstep-ml/lockstep/internal/tracking/metrics"
	"github.com/lockstep-ml/lockstep/internal/transport/congestion"
	"github.com/lockstep-ml/lockstep/internal/transport/localuser"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/internal/web"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/calls"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/filestore"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/identity"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/jobcheck"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/mux"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/raftnode"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/recorder"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/sessions"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/submissions"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/watchdog"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	proposeTimeout   = 2 * time.Second // how long to wait for Raft to accept a proposal
	barrierTimeout   = 5 * time.Second // how long a new leader waits to apply the committed log
	drainTimeout     = time.Second     // how long shutdown waits for running RPCs
	maxMessage       = 64 << 20        // maximum size of a gRPC message, in bytes
	window           = slowlink.Window // gRPC flow-control window of a stream, in bytes
	keepaliveEvery   = 5 * time.Second
	keepaliveTimeout = 3 * time.Second
)

// Coordinator is a running coordinator node.
type Coordinator struct {
	conf Config
	log  *zap.Logger
	// recentLog is the end of the log, for NodeLogs.NodeLog. logCore is the core of the caller's logger, which counts
	// the lines that it has dropped.
	recentLog *logtail.Buffer
	logCore   zapcore.Core
	fsm       *replica.FSM
	revoked   *secure.RevocationList // nil without TLS
	mux       *mux.Mux
	raft      *raftnode.Node
	server    *grpc.Server
	joiners   *grpc.Server // serves clients that have no certificate yet and want to join
	webUI     *http.Server
	access    *web.Access  // controls access to the web UI; nil if the UI is open to everyone
	scrape    http.Handler // serves the Prometheus metrics
	health    *health.Server
	conns     *connPool
	forward   *forwarder
	guard     *diskGuard
	leading   atomic.Pointer[leader] // nil unless this node is the leader
	leaders   atomic.Int64           // counts leader changes, for the metrics

	toWorkers *connPool // caches the connections to workers
	tunnels   *tunnels
	throttles sessions.Throttles
	watchdog  watchdog.Watchdog

	intake      *intake.Intake
	checker     *jobcheck.Checker
	submissions *submissions.Service

	recorder *recorder.Recorder
	identity *identity.Service
	files    *filestore.Store
	publish  func() error // publish writes the jobs to the data directory, for the coordinators of later launches.

	stopping  context.Context // is canceled when shutdown begins, so that long RPCs return
	stop      context.CancelFunc
	ended     context.Context // is canceled once Raft has shut down
	end       context.CancelFunc
	receivers sync.WaitGroup // tracks the goroutines that read from worker sessions
	proposals atomic.Int64   // counts the proposals that Raft has not answered yet
	closing   atomic.Bool    // is set during shutdown to reject new proposals
	// fresh is true if this node is the cluster's very first leader and has not seen a member that runs an older
	// release.
	fresh atomic.Bool
	// restoring counts the backups that are being restored. Scheduling pauses meanwhile, because the state is
	// incomplete.
	restoring atomic.Int32
}

// Run runs a coordinator until ctx is canceled. If the node is the leader at that point, it transfers leadership to
// another node, if there is one. Run returns an error if the configuration is invalid, or if the storage or the
// listener fails. It returns even if the disk hangs.
func Run(ctx context.Context, conf Config) error {
	c, err := open(conf)
	if err == nil {
		err = c.run(ctx)
	}
	// Publish the checkpoints that the workers have handed over at the very end.
	if err == nil {
		err = c.publish()
	}
	if left, ok := errors.AsType[*raftnode.LeftOut](err); ok {
		err = retire(ctx, conf, left)
	}
	if err != nil {
		return fmt.Errorf("coordinator: %w", err)
	}
	return nil
}

// open opens the node's storage, starts listening and starts Raft. The caller must then call run.
func open(conf Config) (_ *Coordinator, err error) {
	if err := conf.Validate(); err != nil {
		return nil, err
	}
	conf = conf.withDefaults()
	recentLog, logCore := new(logtail.Buffer), conf.Log.Core()
	conf.Log = recentLog.Tee(conf.Log)
	if conf.Security, err = conf.identity().Certify(); err != nil {
		return nil, err
	}
	revoked, err := secure.OpenRevocations(&conf.Security, conf.DataDir)
	if err != nil {
		return nil, err
	}
	c := &Coordinator{conf: conf, revoked: revoked, log: conf.Log.Named(conf.ID), fsm: replica.New(), throttles: sessions.NewThrottles()}
	c.recentLog, c.logCore = recentLog, logCore
	c.intake = intake.New(conf.Kinds, conf.Children, conf.SubmitTimeout, c.log)
	c.stopping, c.stop = context.WithCancel(context.Background())
	c.ended, c.end = context.WithCancel(context.Background())
	options, err := secure.DialOptions(conf.Security)
	if err != nil {
		return nil, err
	}
	c.conns = newConnPool(options)
	if options, err = secure.DialOptions(conf.Security.ToWorkers()); err != nil {
		return nil, err
	}
	c.toWorkers, c.tunnels = newConnPool(options), &tunnels{c: c}
	if err := os.MkdirAll(conf.DataDir, 0o700); err != nil {
		return nil, fmt.Errorf("cannot create the data directory: %w", err)
	}
	if c.access, err = webAccess(conf); err != nil {
		return nil, err
	}
	// Publish before the Raft log exists, so that no sibling mistakes this directory for one of an older release.
	c.publish = c.newPublisher()
	if err := c.publish(); err != nil {
		return nil, err
	}
	node := conf.raftNode(c.fsm)
	node.OtherDirs = []string{filepath.Join(conf.DataDir, "sent")} // The blob store may be on a separate file system.
	if c.raft, err = raftnode.Open(node); err != nil {
		return nil, err
	}
	c.raft.Disk().Also = c.checkLoops
	c.conf.ElectionTimeout = c.raft.ElectionTimeout()
	if c.files, err = c.openFiles(); err != nil {
		return nil, errors.Join(err, c.raft.Close())
	}
	c.files.BeforeCollect(c.publish)
	if c.identity, err = c.openIdentity(); err != nil {
		return nil, errors.Join(err, c.raft.Close())
	}
	if c.scrape, err = metrics.Handler(conf.Security, c.metrics()); err != nil {
		return nil, errors.Join(err, c.raft.Close())
	}
	if err := c.startRaft(); err != nil {
		return nil, errors.Join(err, c.raft.Close())
	}
	c.recorder = c.newRecorder()
	c.checker = c.newChecker()
	c.observe()
	c.openServer()
	return c, nil
}

// startRaft opens the node's port and starts Raft. Raft shares the port with gRPC and the web UI.
func (c *Coordinator) startRaft() error {
	listener := c.conf.Listener
	if listener != nil {
		c.conf.Listen = listener.Addr().String()
	}
	serverTLS, err := secure.ServerTLS(c.conf.Security, c.conf.Listen)
	if err != nil {
		return err
	}
	clientTLS, err := secure.ClientTLS(c.conf.Security)
	if err != nil {
		return err
	}
	if listener == nil {
		if listener, err = net.Listen("tcp", c.conf.Listen); err != nil {
			return err
		}
	}
	if err := c.connectToSelf(listener.Addr().String()); err != nil {
		return errors.Join(err, listener.Close())
	}
	// Tune TCP congestion control, because this port may relay the workers' all-reduce traffic.
	listener = new(congestion.Tuner).Listener(listener)
	c.mux = mux.New(listener, secure.ForJoiners(serverTLS, c.conf.Security.CA), c.revoked, c.raft.Admit, c.log)
	network := raftnode.Network{Listener: c.mux.Raft(), TLS: clientTLS, Dialer: c.conf.Security.Dialer, Revoked: c.revoked,
		MembersAt: c.membersAt, ClusterAt: c.clusterAt, Cluster: c.identity.ClusterID, Claimed: c.identity.Claimed, LogVersion: c.fsm.LogVersion}
	if err = c.raft.Start(network); err != nil {
		c.mux.Close()
		c.conns.close()
	}
	return err
}

// connectToSelf short-circuits the RPCs that this node sends to its own advertised address: they go directly to the
// local listener. The advertised address may be a port that a router forwards, and many routers do not forward
// connections from inside their own network.
func (c *Coordinator) connectToSelf(listener string) error {
	if listener == c.conf.Advertise || c.conf.Security.Dialer != nil {
		return nil
	}
	dial := func(ctx context.Context, _ string) (net.Conn, error) {
		return localuser.Dial(ctx, listener)
	}
	_, err := c.conns.cached(target{address: c.conf.Advertise}, func() (*grpc.ClientConn, error) {
		return grpc.NewClient("passthrough:///"+c.conf.Advertise, append(slices.Clip(c.conns.options), grpc.WithContextDialer(dial))...)
	})
	return err
}

// dialSelf returns a connection to this node's own gRPC server. RPCs on that connection are forwarded to the leader
// like those of any other client.
func (c *Coordinator) dialSelf() (*grpc.ClientConn, error) { return c.conns.get(c.conf.Advertise) }

// openServer creates the gRPC servers and the web UI, and registers all services.
func (c *Coordinator) openServer() {
	c.forward = &forwarder{id: c.conf.ID, address: c.conf.Advertise, dataDir: c.conf.DataDir, raft: c.raft, conns: c.conns,
		leads: c.handlesAsLeader, stopping: c.stopping}
	c.guard = &diskGuard{c: c}
	overflow := &overflow{forward: c.forward}
	jobs := &jobs{c: c, page: pageSize}
	c.submissions = c.newSubmissions(jobs)
	c.server = grpc.NewServer(
		grpc.MaxRecvMsgSize(maxMessage),
		// Use fixed flow-control windows. With dynamic windows, gRPC would send a ping after every worker heartbeat.
		grpc.StaticStreamWindowSize(window),
		grpc.StaticConnWindowSize(4*window),
		grpc.WaitForHandlers(true),
		// The keepalive timeout is long because a ping may be queued behind a download. That is harmless: pings only
		// free the resources of dead clients, and dead workers are detected by their heartbeats.
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: keepaliveEvery, Timeout: max(slowlink.Time(window), c.conf.WorkerTTL)}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second, PermitWithoutStream: true}),
		grpc.Creds(auth.Credentials()),
		grpc.ChainUnaryInterceptor(gate{c.identity, c.raft}.unary, auth.RedactUnary, c.guard.unary, c.dismissUnary, c.submissions.AdmitOnFollower, overflow.unary, c.forward.unary, c.resolveUnary, c.auditUnary),
		grpc.ChainStreamInterceptor(gate{c.identity, c.raft}.stream, auth.RedactStream, c.guard.stream, overflow.stream, c.forward.stream, c.resolveStream, c.auditStream),
	)
	c.health = health.NewServer()
	grpc_health_v1.RegisterHealthServer(c.server, c.health)
	pb.RegisterJobsServer(c.server, jobs)
	pb.RegisterHistoryServer(c.server, jobs)
	pb.RegisterRunFilesServer(c.server, jobs)
	calls.Register(c.server, callGate{jobs}, c.log)
	c.submissions.Register(c.server)
	pb.RegisterGroupServer(c.server, &admin{c: c, jobs: jobs})
	pb.RegisterDataSetsServer(c.server, &datasets{files: c.files, jobs: jobs})
	pb.RegisterSearchesServer(c.server, &searches{c: c, jobs: jobs})
	pb.RegisterSessionsServer(c.server, &sessionService{c: c})
	maintenance := &maintenance{jobs: jobs}
	pb.RegisterMaintenanceServer(c.server, maintenance)
	pb.RegisterNodeLogsServer(c.server, maintenance)
	pb.RegisterPlanningServer(c.server, &planningService{jobs: jobs})
	pb.RegisterRecoveryServer(c.server, &recovery{jobs: jobs})
	c.files.Register(c.server)
	pb.RegisterKeptShardsServer(c.server, c.checker)
	pb.RegisterTunnelsServer(c.server, c.tunnels)
	c.identity.Register(c.server)
	c.joiners = c.identity.JoinServer(c.guard.join)
	reflection.Register(c.server)
	c.webUI = newWebUI(c)
}

// run serves requests until ctx is canceled, and then shuts the node down.
func (c *Coordinator) run(ctx context.Context) error {
	c.log.Info("coordinator started", zap.String("address", c.conf.Advertise), zap.Int("peers", len(c.raft.Members())))
	g, ctx := errgroup.WithContext(ctx)
	leading, resign := context.WithCancel(context.Background())
	g.Go(c.mux.Serve)
	g.Go(func() error { return c.identity.Run(ctx) })
	g.Go(func() error { return c.raft.WatchLock(ctx) })
	g.Go(func() error { return c.raft.WatchGroup(ctx) })
	for server, l := range map[*grpc.Server]net.Listener{c.server: c.mux.GRPC(), c.joiners: c.mux.Joiners()} {
		g.Go(func() error {
			// ErrServerStopped only means that shutdown came before Serve.
			if err := server.Serve(l); !errors.Is(err, grpc.ErrServerStopped) {
				return err
			}
			return nil
		})
	}
	g.Go(func() error {
		if err := c.webUI.Serve(c.mux.HTTP()); !errors.Is(err, http.ErrServerClosed) && !errors.Is(err, net.ErrClosed) {
			return err
		}
		return nil
	})
	followed := make(chan struct{})
	g.Go(func() error {
		defer close(followed)
		var tracking sync.WaitGroup
		tracking.Go(func() { c.raft.TrackAddresses(ctx) })
		c.trackLeadership(leading)
		tracking.Wait()
		return nil
	})
	for _, loop := range []func(context.Context){c.raft.RunTimeouts, c.logHangs, c.reportHealth, c.recorder.Run, c.files.Run} {
		g.Go(func() error {
			loop(ctx)
			return nil
		})
	}
	g.Go(func() error {
		<-ctx.Done()
		return c.shutdown(resign, followed)
	})
	return c.raft.Disk().Run(ctx, g.Wait)
}

// shutdown transfers leadership, ends all RPCs and releases the node's resources.
//
// The order matters. A running Raft node answers every proposal within ElectionTimeout, but shutting it down can leave
// proposals unanswered forever. Raft must therefore stop after every goroutine that waits for a proposal.
func (c *Coordinator) shutdown(resign context.CancelFunc, followed <-chan struct{}) error {
	c.health.Shutdown()
	if c.leading.Load() != nil && len(c.raft.Voters()) > 1 {
		if err := c.transferLeadership(context.Background()); err != nil {
			c.log.Warn("could not transfer leadership; the other coordinators will elect a leader", zap.Error(err))
		}
	}
	resign()
	c.stop()
	_ = c.webUI.Close() // Ignore the error: it comes from closing the listener, which the mux also closes.
	c.toWorkers.close() // This also closes the tunnels that those connections use.
	c.joiners.Stop()
	drained := time.AfterFunc(drainTimeout, c.server.Stop)
	c.server.GracefulStop()
	drained.Stop()
	c.guard.handlers.Wait()
	c.receivers.Wait()
	c.tunnels.Wait()
	select {
	case <-followed:
	case <-time.After(drainTimeout + c.conf.ElectionTimeout):
		c.log.Warn("the scheduling loop did not stop in time; stopping anyway")
	}
	c.raft.StopWrites()
	err := errors.Join(c.endRaft(), c.raft.Close())
	c.mux.Close()
	c.conns.close()
	c.log.Info("coordinator stopped", zap.Error(err))
	return err
}

// leaderAddress returns the address of the leader, or "" if this node knows of none.
func (c *Coordinator) leaderAddress() string { return c.raft.LeaderAddress() }
