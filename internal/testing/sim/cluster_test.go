package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"

	machines "github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/testing/simnet"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/coordinator"
	"github.com/lockstep-ml/lockstep/pkg/worker"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// site describes the machines of a cluster at its start.
type site struct {
	coordinators, workers int

	rate    float64       // bytes per second of every machine's link; 0 means no limit
	latency time.Duration // one way; 0 means 1 ms
	ttl     time.Duration // --worker-ttl; 0 means the default
	window  int           // of TCP, in bytes; 0 means that of simnet
	nat     []string      // the workers that accept no connections
	cache   string        // a cache of prepared datasets that all machines read; "" means that workers fetch their shards
	slice   time.Duration // --time-slice; 0 means the default
	store   int64         // the first limit of the coordinators' blob stores; 0 is the default
	upload  []string      // the files that the user sends before submitting; without any, all machines read the job's folder
	// authority, if not empty, is the folder of the authority. The cluster then uses TLS, and workers need an identity.
	authority string
	// equip, if not nil, changes each worker's machine before its first start.
	equip func(*machine)
}

// cluster is a simulated cluster: one process on each machine.
type cluster struct {
	site
	t        *testing.T
	dir      string
	net      *simnet.Network
	log      *zap.Logger
	machines map[string]*machine
	peers    map[string]string // the addresses of the first coordinators by id
	spare    *machine          // a coordinator that can take the place of another
	dead     []*process        // whose goroutines may not have ended yet
	damaged  string            // the coordinator whose files are damaged
	client   *client.Client    // of a user on another machine
	orders   sync.WaitGroup    // of the user
}

// machine has a disk, and runs one process after another.
type machine struct {
	id, address string
	advertise   string // of a worker, if not its address
	worker      bool
	labels      []string
	disk        string // the folder with everything that the process writes
	lives       int    // the number of processes so far
	out         bool   // it belongs to no cluster: not yet, or no longer
	now         *process

	speed     float64       // operations per second; see workLayer
	memory    int64         // bytes; 0 means those of the real machine
	store     int64         // the limit of the blob store; 0 is the default
	budget    int64         // --cache-size of a worker, in bytes; 0 is the default
	size      int64         // the bytes of a worker's disk; 0 means those of the real one
	available atomic.Int64  // the bytes of memory that other programs leave; 0 means unknown
	busy      atomic.Int64  // nanoseconds of computing
	hung      atomic.Bool   // computing stands still, while the rest of the process runs
	nan       atomic.Uint32 // if not 0, the bits of a result
	full      atomic.Bool   // the disk has no room
	frozen    atomic.Bool   // writes to the disk hang
	wrong     atomic.Int64  // if not 0, results are wrong by this much, and by more each time
	ahead     atomic.Int64  // nanoseconds by which the clock is wrong
	write     atomic.Int64  // nanoseconds that a write to disk takes
}

// process is one run of a coordinator or worker.
type process struct {
	killed  atomic.Bool
	removed bool // from its group; if it has missed that, it stops with an error
	port    *simnet.Port
	stop    context.CancelFunc
	done    chan error
}

// newCluster starts coordinators c1, c2 … and workers w1, w2 … One more coordinator is there, but
// does not run.
func newCluster(t *testing.T, log *zap.Logger, dir string, s site) *cluster {
	c := &cluster{site: s, t: t, dir: dir, net: simnet.New(cmp.Or(s.latency, time.Millisecond)), log: log, machines: map[string]*machine{}, peers: map[string]string{}}
	c.net.Window = cmp.Or(s.window, c.net.Window)
	for i := range s.coordinators + 1 {
		if c.spare = c.add(fmt.Sprint("c", i+1), fmt.Sprint("10.0.1.", i+1)); i < s.coordinators {
			c.peers[c.spare.id] = c.spare.address
		}
		c.spare.store = s.store
	}
	c.spare.out = true
	c.restartAll()
	c.addWorkers(s.workers)
	c.client = c.user()
	return c
}

// add adds a machine that does not run yet.
func (c *cluster) add(id, host string) *machine {
	m := &machine{id: id, address: host + ":7400", worker: id[0] == 'w', disk: filepath.Join(c.dir, id), speed: cost.TypicalSpeed}
	if err := os.MkdirAll(m.disk, 0o755); err != nil {
		c.t.Fatal(err)
	}
	if c.rate > 0 {
		c.net.Rate(host, c.rate)
	}
	c.net.Firewall(host, slices.Contains(c.nat, id))
	c.machines[id] = m
	return m
}

// addWorkers starts workers on new machines, all at once.
func (c *cluster) addWorkers(n int) {
	for range n {
		number := len(c.machines) - c.coordinators
		m := c.add(fmt.Sprint("w", number), fmt.Sprint("10.0.2.", number))
		if c.equip != nil {
			c.equip(m)
		}
		c.start(m)
	}
}

// host returns the address of the machine without the port.
func (m *machine) host() string { return m.address[:len(m.address)-len(":7400")] }

// writeTime waits while the disk hangs, and returns how much longer a write takes.
func (m *machine) writeTime() time.Duration {
	for m.frozen.Load() {
		time.Sleep(250 * time.Millisecond)
	}
	return time.Duration(m.write.Load())
}

// start starts a process with what is on the machine's disk.
func (c *cluster) start(m *machine) {
	ctx, stop := context.WithCancel(context.Background())
	p := &process{port: c.net.Port(m.host()), stop: stop, done: make(chan error, 1)}
	m.now = p
	start := c.coordinator
	if m.worker {
		start = c.workerOn
	}
	run := start(m, p)
	go func() {
		err := run(ctx)
		p.port.Close() // as the operating system does
		p.done <- err
	}()
}

func (c *cluster) coordinator(m *machine, p *process) func(context.Context) error {
	peers := maps.Clone(c.peers)
	peers[m.id] = m.address
	conf := coordinator.Config{
		ID: m.id, Listener: p.port.Listen(m.address), Peers: peers, Join: m == c.spare, DataDir: filepath.Join(m.disk, "data"),
		Security: secure.Config{Insecure: c.authority == "", Dialer: p.port}, SentData: m.store, Log: c.log, Kinds: kinds(m, p), WorkerTTL: c.ttl,
		DataCache: c.cache, SharedCache: c.cache != "", Authority: c.authority, TimeSlice: c.slice,
		Faults: machines.Faults{
			Full:  m.full.Load,
			Clock: func() time.Duration { return time.Duration(m.ahead.Load()) },
			Disk:  m.writeTime,
		},
	}
	return func(ctx context.Context) error { return coordinator.Run(ctx, conf) }
}

func (c *cluster) workerOn(m *machine, p *process) func(context.Context) error {
	conf := worker.Config{
		ID: m.id, Labels: m.labels, Listen: m.address, Advertise: m.advertise, Listener: p.port.Listen(m.address), DataDir: filepath.Join(m.disk, "data"), Threads: 1, DataCache: c.cache, CacheSize: m.budget,
		Audit: filepath.Join(m.disk, "audit"), Secure: secure.Config{Insecure: true, Dialer: p.port}, Log: c.log.Named(m.id), Kinds: kinds(m, p),
		Faults: machines.Faults{Full: m.full.Load, Disk: m.writeTime, Memory: func() int64 { return m.memory }, Available: m.available.Load, Speed: m.speed},
	}
	if c.authority != "" {
		conf.Secure, conf.Audit = join.Files(join.NodeDir(conf.DataDir), secure.Config{Dialer: p.port}), ""
	}
	if m.size > 0 {
		conf.Faults.Space = func() (free, total int64) { return max(m.size-bytesBelow(conf.DataDir), 0), m.size }
	}
	for _, other := range c.machines {
		if !other.worker && !other.out {
			conf.Coordinators = append(conf.Coordinators, other.address)
		}
	}
	return func(ctx context.Context) error { return worker.Run(ctx, conf) }
}

// user returns a client of the cluster, on a machine of its own.
func (c *cluster) user() *client.Client {
	conf := client.Config{Security: secure.Config{Dialer: c.net.Port("10.0.3.1")}, Patience: time.Minute}
	for _, a := range c.peers {
		conf.Coordinators = append(conf.Coordinators, a)
	}
	user, err := client.New(conf)
	if err != nil {
		c.t.Fatal(err)
	}
	return user
}

// stop stops all processes in an orderly way, and waits until nothing is left of the dead ones.
func (c *cluster) stop() {
	for _, p := range c.dead {
		<-p.done
	}
	maps.DeleteFunc(c.machines, func(_ string, m *machine) bool { return m.out })
	for _, m := range c.machines {
		m.hung.Store(false)
		m.now.stop()
	}
	for _, m := range c.machines {
		if err := <-m.now.done; err != nil && !errors.Is(err, context.Canceled) {
			c.t.Errorf("%s stopped with %v", m.id, err)
		}
	}
	time.Sleep(time.Second) // for goroutines that only have to notice it
}

// audits returns the files in which the workers note what they use.
func (c *cluster) audits() (files []string) {
	for _, m := range c.machines {
		if m.worker {
			files = append(files, filepath.Join(m.disk, "audit"))
		}
	}
	return files
}

// agree fails the test unless all coordinators soon have the same state.
func (c *cluster) agree() {
	port := c.net.Port("10.0.3.2")
	defer port.Close()
	options, err := secure.DialOptions(secure.Config{Dialer: port})
	if err != nil {
		c.t.Fatal(err)
	}
	var states []string
	for range 20 {
		states = nil
		for id, m := range c.machines {
			if !m.worker && !m.out {
				states = append(states, fmt.Sprintf("%s: %s", id, state(m.address, options)))
			}
		}
		_, first, _ := strings.Cut(states[0], ": ")
		if strings.HasPrefix(first, "sha256 ") && !slices.ContainsFunc(states, func(s string) bool { return !strings.HasSuffix(s, ": "+first) }) {
			return
		}
		time.Sleep(time.Second)
	}
	c.t.Errorf("the coordinators disagree:\n%s", strings.Join(states, "\n"))
}

// state describes the state of a coordinator.
func state(address string, options []grpc.DialOption) string {
	conn, err := grpc.NewClient(address, options...)
	if err != nil {
		return err.Error()
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	s, err := pb.NewGroupClient(conn).State(ctx, &pb.StateRequest{Digest: true})
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("sha256 %s after entry %d", s.Sha256, s.Applied)
}

// bytesBelow returns the size of all files below a folder, which may change meanwhile.
func bytesBelow(dir string) (bytes int64) {
	_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() {
			bytes += info.Size()
		}
		return nil
	})
	return bytes
}
