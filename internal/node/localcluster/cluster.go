// Package localcluster runs a whole cluster on this machine. Each coordinator and worker is a child process that runs
// the current executable with another subcommand, and listens on loopback. A library must not re-execute its host
// program, so for pkg/lockstep the nodes run as goroutines instead. Both forms use the real coordinator and worker
// code.
//
// # Access
//
// Every user of a machine can connect to loopback ports. Start therefore creates a key that only the current user can
// read, and all ports require it through mutual TLS. Workers still exchange gradients through shared memory, which is
// anonymous, so other users cannot open it.
//
// # Life of a process
//
// The standard input of each child process is a pipe, whose write end the parent holds. A child stops when its input is
// closed (flag --until-eof). The same mechanism thus stops it on request and when the parent dies, for any reason and
// on every operating system. A child that does not stop within a grace period is killed. A child that stops
// unexpectedly is reported, and only [Cluster.Supervise] restarts it automatically.
//
// The children do not belong to the terminal's foreground process group. Ctrl-C reaches only the parent, which then
// stops them.
package localcluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

const (
	// stopGrace is the default of Config.StopGrace.
	stopGrace = 10 * time.Second
	// workerPort is the offset of the first worker's port from the first coordinator's port.
	workerPort = 100
	// metricsPort is the offset of a worker's metrics port from the worker's own port. With more workers than this
	// offset, the workers' ports would run into the metrics ports, so no metrics are served.
	metricsPort = workerPort / 2
)

// Config describes the cluster to start.
type Config struct {
	// Program is the path of the binary, usually os.Executable.
	Program string
	// InProcess runs one coordinator and the workers as goroutines instead of processes. These nodes support the custom
	// layers in Kinds, and the workers write their errors to Log if it is not nil. Among the remaining fields of
	// Config, only Workers, Threads, Dir, DataCache, BaseInPlace, Security and Ready apply. In-process nodes cannot be
	// killed, drained, restarted or added.
	InProcess bool
	Kinds     nn.Kinds
	Log       io.Writer
	// Coordinators and Workers are the numbers of processes of each kind. Coordinators must be odd, because a Raft
	// group of 4 tolerates no more failures than a group of 3.
	Coordinators, Workers int
	// Threads is the number of threads per worker; 0 divides the machine's cores
	// among the workers.
	Threads int
	// Port is the first coordinator's port, and further coordinators use the ports after it. Worker ports start at
	// Port+100. The metrics ports of up to 50 workers start at Port+150. If Port is 0, free ports are chosen and the
	// workers serve no metrics.
	Port int
	// Dir is the directory for data and logs. Empty means a temporary directory that
	// Stop removes.
	Dir string
	// Checkpoints, if not empty, is the directory in which the workers save their checkpoints, instead of Dir.
	// ContinueFrom, if not empty, is a checkpoint file from which the workers resume the job that it belongs to.
	Checkpoints, ContinueFrom string
	// DataCache is the directory in which all processes share prepared datasets; empty means none.
	DataCache string
	// BaseInPlace makes the coordinators read a job's frozen weights from the original files, instead of storing a
	// copy.
	BaseInPlace bool
	// Security, if not nil, is used instead of the private key that Start would create. A zero secure.Config disables
	// TLS, so that every user of the machine can connect.
	Security *secure.Config
	// Env lists environment variables that the child processes get in addition to the inherited ones.
	Env []string
	// WorkerArgs lists further arguments for every worker.
	WorkerArgs []string
	// Settings, if not nil, returns the user's extra arguments for the named process. They come last on the command
	// line, so they override the generated arguments.
	Settings func(process string) []string
	// Audit makes every worker log the records of each training step to the file that [Cluster.Audit] returns.
	Audit bool
	// StopGrace is how long a process may take to stop before it is killed; 0 means
	// 10 seconds.
	StopGrace time.Duration
	// IdleTimeout is how long the processes may be idle without being ready; 0 means 2 minutes.
	IdleTimeout time.Duration
	// Ready returns nil once the coordinators have a leader and see all workers. Start
	// calls it repeatedly, each time with a deadline of a few seconds at most.
	Ready func(ctx context.Context, c *Cluster, workers int) error
}

// Validate checks the numbers of processes and threads and the port, and reports all problems at once.
func (c Config) Validate() error {
	var errs []error
	if c.Coordinators < 1 || c.Coordinators%2 == 0 {
		errs = append(errs, fmt.Errorf("the number of coordinators must be odd, such as 1 or 3, but it is %d", c.Coordinators))
	}
	if c.Coordinators >= workerPort {
		errs = append(errs, fmt.Errorf("cannot run %d coordinators on one machine; expected at most %d", c.Coordinators, workerPort-1))
	}
	if c.Workers < 0 || c.Workers >= workerPort {
		errs = append(errs, fmt.Errorf("cannot run %d workers on one machine; expected 0 to %d", c.Workers, workerPort-1))
	}
	if c.Threads < 0 {
		errs = append(errs, fmt.Errorf("the number of threads must not be negative, but it is %d", c.Threads))
	}
	if c.Port < 0 || c.Port+2*workerPort > 65535 {
		errs = append(errs, fmt.Errorf("port %d is out of range: expected 0 to %d", c.Port, 65535-2*workerPort))
	}
	return errors.Join(errs...)
}

// Cluster is a set of running processes. Its methods may be called from any
// goroutine.
type Cluster struct {
	config    Config
	addresses []string // addresses of the coordinators
	security  secure.Config
	exits     chan error

	mu        sync.Mutex // mu guards the fields below.
	processes []*Process
	releases  []func() // Each function releases a set of reserved ports.
	stopping  bool
	temporary bool // If true, Stop removes config.Dir.
}

// Start starts the processes and waits until the cluster is ready. If that fails, it
// stops them again. If a process stopped unexpectedly, the error includes the last
// lines of its log.
func Start(ctx context.Context, config Config) (*Cluster, error) {
	c, err := New(config)
	if err != nil {
		return nil, err
	}
	if err := c.start(ctx); err != nil {
		return nil, errors.Join(err, c.Stop())
	}
	return c, nil
}

func (c *Cluster) makeDir() (err error) {
	if c.config.Dir == "" {
		c.temporary = true
		if c.config.Dir, err = os.MkdirTemp("", tempPrefix); err != nil {
			return fmt.Errorf("cannot set up the directory of the local cluster: %w", err)
		}
	}
	if c.config.Dir, err = filepath.Abs(c.config.Dir); err != nil {
		return fmt.Errorf("cannot set up the directory of the local cluster: %w", err)
	}
	return os.MkdirAll(filepath.Join(c.config.Dir, "logs"), 0o755)
}

func (c *Cluster) start(ctx context.Context) (err error) {
	if c.config.Security != nil {
		c.security = *c.config.Security
	} else if c.security, err = secure.Private(c.config.Dir, time.Now()); err != nil {
		return fmt.Errorf("cannot set up the private key of the local cluster: %w", err)
	}
	if c.config.InProcess {
		return c.startInProcess(ctx)
	}
	addresses, err := c.ports()
	if err != nil {
		return err
	}
	var peers []string
	for i := range c.config.Coordinators {
		c.addresses = append(c.addresses, addresses[i])
		peers = append(peers, fmt.Sprintf("c%d=%s", i+1, addresses[i]))
	}
	for i, address := range c.addresses {
		name := fmt.Sprintf("c%d", i+1)
		args := []string{"coordinator", "--id", name, "--listen", address, "--data-dir", filepath.Join(c.config.Dir, name)}
		args = append(args, c.config.coordinatorArgs()...)
		if len(peers) > 1 {
			args = append(args, "--peers", strings.Join(peers, ","))
		}
		if err := c.launch(name, address, args, nil); err != nil {
			return err
		}
	}
	for i, address := range addresses[c.config.Coordinators:] {
		var more []string
		if c.metered() {
			more = []string{"--metrics-listen", loopback(c.config.Port + workerPort + metricsPort + i)}
		}
		if err := c.startWorker(fmt.Sprintf("w%d", i+1), address, nil, more...); err != nil {
			return err
		}
	}
	return c.WaitReady(ctx, c.config.Workers)
}

// metered reports whether workers serve metrics.
func (c *Cluster) metered() bool { return c.config.Port != 0 && c.config.Workers <= metricsPort }

// workerThreads returns the number of threads for each worker. For a single worker without a configured count it
// returns 0, which selects the worker's own default.
func (c Config) workerThreads() int {
	if c.Threads > 0 || c.Workers <= 1 {
		return c.Threads
	}
	return max(1, machine.Threads()/c.Workers)
}

func (c *Cluster) startWorker(name, address string, env []string, more ...string) error {
	args := append([]string{"worker", "--id", name, "--listen", address, "--coordinators", strings.Join(c.addresses, ","),
		"--threads", strconv.Itoa(c.config.workerThreads()), "--data-dir", filepath.Join(c.config.Dir, name)}, c.config.WorkerArgs...)
	args = slices.Concat(args, c.config.dataCacheArgs(), c.config.checkpointArgs(name))
	if c.config.Audit {
		args = append(args, "--audit", c.Audit(name))
	}
	return c.launch(name, address, append(args, more...), env)
}

// Audit returns the path of the file in which a worker logs the records of each training step, if Config.Audit is set.
func (c *Cluster) Audit(worker string) string { return filepath.Join(c.config.Dir, worker+".audit") }

// Coordinators returns the addresses of the coordinators.
func (c *Cluster) Coordinators() []string { return c.addresses }

// Security returns the TLS settings that clients need to connect to a cluster that was created by [Start].
func (c *Cluster) Security() secure.Config { return c.security }

// Dir returns the directory of data and logs.
func (c *Cluster) Dir() string { return c.config.Dir }

// Exits returns a channel that reports each process that stopped unexpectedly, with
// the last lines of its log.
func (c *Cluster) Exits() <-chan error { return c.exits }

// Processes returns all processes in the order in which they were started, including
// those that have ended. The coordinators come first.
func (c *Cluster) Processes() []*Process {
	c.mu.Lock()
	defer c.mu.Unlock()
	return append([]*Process(nil), c.processes...)
}

// Process returns the process with this name, such as "w1", or nil.
func (c *Cluster) Process(name string) *Process {
	for _, p := range c.Processes() {
		if p.Name == name {
			return p
		}
	}
	return nil
}

// Alive returns the numbers of coordinators and workers that are running.
func (c *Cluster) Alive() (coordinators, workers int) {
	for _, p := range c.Processes() {
		select {
		case <-p.Done():
			continue
		default:
		}
		if strings.HasPrefix(p.Name, "c") {
			coordinators++
		} else {
			workers++
		}
	}
	return coordinators, workers
}

// Keep prevents Stop from removing the cluster's directory of data and logs, even if that directory is temporary.
func (c *Cluster) Keep() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.temporary = false
}

// Stop stops all processes, workers before coordinators, and waits for them. It then
// removes a temporary directory, unless Keep was called. Calling it again is harmless.
func (c *Cluster) Stop() error {
	c.mu.Lock()
	c.stopping = true
	c.mu.Unlock()
	var errs []error
	for _, kind := range []string{"w", "c"} {
		var g errgroup.Group
		for _, p := range c.Processes() {
			if strings.HasPrefix(p.Name, kind) {
				g.Go(func() error { return p.stop(c.config.StopGrace) })
			}
		}
		errs = append(errs, g.Wait())
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, release := range c.releases {
		release()
	}
	if c.temporary {
		errs = append(errs, os.RemoveAll(c.config.Dir))
	}
	return errors.Join(errs...)
}
