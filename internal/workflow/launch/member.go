package launch

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/node/localcluster"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// localPatience is how long a member tries to reconnect to a first rank that runs on the same machine and refuses the
// connection. No network lies between the two, so the first rank has almost certainly died.
const localPatience = 10 * time.Second

// restartPatience is the minimum time that a member waits for the launcher to replace the first rank.
//
// After repeated evictions, Kubernetes delays a replacement by up to ten minutes, and may then have to add a node. A
// long wait does no harm, because Kubernetes stops the waiting members if it gives up on the Job.
const restartPatience = time.Hour

// errLinkLost means that the connection to the first rank was closed before an end message arrived. The member may try
// to reconnect.
var errLinkLost = errors.New("lost the connection to the machine that runs the coordinator")

// runMember implements [Run] for all ranks except the first.
func runMember(ctx context.Context, c Config) (int, error) {
	m, err := newMember(c.Program, c.Task.Rank, c.Task.Host, c.Log)
	if err != nil {
		return 0, err
	}
	defer m.scratch.remove()

	m.hello.Launch, m.stateDir = c.launchID(), c.Dir
	first, log := finder{config: c, scratch: m.scratch.path}, newLog(c.Log)
	for patience := c.Wait; ; {
		conn, host, err := first.find(ctx, first.dial, patience, log)
		if err != nil {
			return 0, err
		}
		m.ip, m.coordinatorAt = loopback, func(port int) string { return hostPort(host, port) }
		if !isLoopback(host) {
			m.ip = ownIP(ctx, host)
		}

		ending, err := m.serve(ctx, newLink(conn))
		switch {
		case errors.Is(err, errLinkLost):
			log.Printf("rank %d: %v; this rank joins again when the first one answers", c.Task.Rank, err)
		case err != nil:
			return 0, err
		case ending.Code == 0 || !c.Task.Restarts:
			return ending.Code, nil
		default:
			// Only the first rank may report a failure. If a member exited first, Kubernetes would fail the Job and
			// delete the first pod, whose log has the reason.
			log.Printf("rank %d: rank 0 has ended with code %d; waiting for Kubernetes to replace it or to end the Job",
				c.Task.Rank, ending.Code)
		}

		if c.Task.Restarts {
			patience = max(patience, restartPatience)
		} else if c.Task.OneMachine {
			patience = min(patience, localPatience)
		}
	}
}

// member runs the worker of one rank.
type member struct {
	program string
	hello   hello
	scratch lockedDir
	cluster string // cluster is the start.Cluster for which the worker has last run.
	log     io.Writer

	// stateDir is Config.Dir. It is empty on a machine that the first rank has reached over ssh.
	stateDir string
	// ip is the address at which other workers reach this one.
	ip string
	// coordinatorAt returns the address at which this machine reaches a port of the first rank.
	coordinatorAt func(port int) string
}

// newMember creates a member and its scratch folder. The caller must remove that folder.
func newMember(program string, rank int, host string, log io.Writer) (*member, error) {
	scratch, err := openScratch()
	introduction := hello{Version: linkVersion, Rank: rank, Host: host, CPUs: allowedCPUs(), Threads: machine.Threads(), Cores: machine.Cores()}
	return &member{program: program, hello: introduction, scratch: scratch, log: log}, err
}

// allowedCPUs returns the list of CPUs to which Linux confines this process, or "" on other systems.
func allowedCPUs() string {
	status, _ := os.ReadFile("/proc/self/status")
	return string(regexp.MustCompile(`Cpus_allowed_list:.*`).Find(status))
}

// serve introduces the member to the first rank, and then starts and stops the worker as that rank orders. It closes
// the link once the worker has stopped.
//
// It returns the first rank's end message. The error is errLinkLost if the link closes before that message arrives, and
// the context's error if ctx is cancelled.
func (m *member) serve(ctx context.Context, l *link) (end, error) {
	// The first rank sends at most two messages, one to start the worker and one to end it, so the channel buffers
	// both. The goroutine keeps reading after them in order to detect a lost connection. Losing the connection aborts
	// the worker's handover of its training state.
	orders, lost := make(chan order, 2), make(chan struct{})
	var reading sync.WaitGroup
	defer reading.Wait()
	defer l.Close()
	reading.Go(func() {
		defer close(lost)
		defer close(orders)
		for range cap(orders) + 1 {
			var o order
			if l.receive(&o) != nil || len(orders) == cap(orders) {
				return
			}
			orders <- o
		}
	})
	_ = l.send(m.hello) // Ignore the error, because the reading goroutine notices a broken link.

	for started := false; ; {
		select {
		case <-ctx.Done():
			return end{}, ctx.Err()
		case o, open := <-orders:
			switch {
			case !open:
				return end{}, errLinkLost
			case o.End != nil && o.End.Refusal != "":
				return end{}, errors.New(o.End.Refusal)
			case o.End != nil:
				return *o.End, nil
			case o.Start != nil && !started:
				stop, err := m.startWorker(ctx, *o.Start, lost)
				if err != nil {
					return end{}, err
				}
				defer stop()
				started = true
			}
		}
	}
}

// startWorker starts the worker process, and restarts it whenever it crashes.
//
// The returned function stops the worker. The worker normally finishes its step and hands its training state to the
// coordinator. The given channel is closed if the connection to the first rank is lost. The coordinator is then
// unreachable, so the worker is killed instead.
func (m *member) startWorker(ctx context.Context, s start, lost <-chan struct{}) (stop func(), err error) {
	// A new first rank has a new cluster, which would take the worker's records of the old one for a lost backup.
	if s.Cluster != m.cluster {
		if err := os.RemoveAll(filepath.Join(m.scratch.path, workerDir)); err != nil {
			return nil, err
		}
		state, err := filepath.Abs(filepath.Join(m.stateDir, s.Cluster))
		if err == nil {
			err = os.WriteFile(filepath.Join(m.scratch.path, stateFile), []byte(state), 0o600)
		}
		if err != nil {
			return nil, err
		}
		m.cluster = s.Cluster
	}

	security, err := certify(m.scratch.path, s.Secret)
	if err != nil {
		return nil, err
	}
	cluster, err := localcluster.New(localcluster.Config{
		Program:      m.program,
		Coordinators: 1,
		Workers:      1,
		Threads:      s.Threads,
		Dir:          m.scratch.path,
		Env:          slices.Concat(s.Settings, nodeSettings(), secure.Environ(security)),
		StopGrace:    localcluster.DrainTimeout,
		Settings: func(string) []string {
			return []string{"--id", s.Name, "--coordinators", m.coordinatorAt(s.CoordinatorPort)}
		},
	})
	if err == nil {
		err = cluster.StartWorker(workerDir, hostPort(m.ip, s.Port), "")
	}
	if err != nil {
		return nil, fmt.Errorf("start the worker of %s: %w", s.Name, err)
	}

	ctx, cancel := context.WithCancel(ctx)
	var supervising sync.WaitGroup
	// Ignore the error. Supervise gives up only if a coordinator keeps failing, and this process runs none.
	supervising.Go(func() { _ = cluster.Supervise(ctx, m.log) })

	return func() {
		cancel()
		supervising.Wait()

		worker := cluster.Process(workerDir)
		supervising.Go(func() { _ = cluster.Stop() }) // Ignore the error. Stop fails only if the worker cannot be killed.
		select {
		case <-worker.Done():
		case <-lost:
			_ = worker.Kill() // Ignore the error, because the worker may just have exited.
		}
		supervising.Wait()
	}, nil
}

// nodeSettings returns the environment variables with which users tune the coordinator and the workers of a launch,
// such as LOCKSTEP_CACHE_SIZE. It omits variables that would make those processes join another cluster or weaken their
// security.
func nodeSettings() (settings []string) {
	ignored := regexp.MustCompile(`^LOCKSTEP_(CONFIG|TOKEN|AUTHORITY|PEERS|JOIN|FORGET_OTHERS|INSECURE|ADVERTISE|SECRET|TLS_.*)=`)
	for _, variable := range os.Environ() {
		if strings.HasPrefix(variable, "LOCKSTEP_") && !ignored.MatchString(variable) {
			settings = append(settings, variable)
		}
	}
	return settings
}

// portableSettings returns the subset of nodeSettings that is safe to forward to other machines. It omits
// machine-specific settings such as paths and instruction sets.
func portableSettings() []string {
	portable := regexp.MustCompile(`^LOCKSTEP_(CACHE_SIZE|SENT_DATA|SHARD_CACHE|STEP_TIMEOUT|STOP_TIMEOUT|CPU_PRIORITY)=`)
	return slices.DeleteFunc(nodeSettings(), func(variable string) bool { return !portable.MatchString(variable) })
}
