package launch

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/app/localcluster"
	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// reconnectPatience is how long a member looks for the first rank after it has lost its link, if the launcher does
// not restart ranks. The link then returns only if the network was at fault, and a waiting member would only block its node.
const reconnectPatience = 10 * time.Second

// restartPatience is how long a member at least waits for a first rank that its launcher replaces. Kubernetes delays a
// replacement by up to ten minutes after repeated evictions, and may then have to add a node. It also ends the waiting
// members itself if it gives up on the Job.
const restartPatience = time.Hour

// errLinkLost means that the link has ended without the message end. The member may look for the first rank again.
var errLinkLost = errors.New("the connection to the first rank is lost")

// runMember is Run for all ranks but the first.
func runMember(ctx context.Context, c Config) (int, error) {
	m, err := newMember(c.Program, c.Task.Rank, c.Task.Host, c.Log)
	if err != nil {
		return 0, err
	}
	defer m.scratch.remove()

	m.hello.Launch = c.launchID()
	first, log := finder{config: c, scratch: m.scratch.path}, newLog(c.Log)
	for patience := c.Wait; ; {
		conn, host, err := first.find(ctx, patience, log)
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
			log.Printf("rank %d: %v", c.Task.Rank, err)
		case err != nil:
			return 0, err
		case ending.Code == 0 || !c.Task.Restarts:
			return ending.Code, nil
		default:
			// Only the first rank may report a failure. If a member exited first, Kubernetes would fail the Job and
			// delete the first pod, whose log has the reason.
			log.Printf("rank %d: the first rank has ended with code %d; waiting for its replacement, or for the end of the Job", c.Task.Rank, ending.Code)
		}

		if c.Task.Restarts {
			patience = max(patience, restartPatience)
		} else {
			patience = min(patience, reconnectPatience)
		}
	}
}

// member runs the worker of one rank.
type member struct {
	program string
	hello   hello
	scratch lockedDir
	log     io.Writer

	// ip is the address at which other workers reach this one.
	ip string
	// coordinatorAt returns the address at which this machine reaches a port of the first rank.
	coordinatorAt func(port int) string
}

// newMember returns a member whose scratch folder the caller must remove.
func newMember(program string, rank int, host string, log io.Writer) (*member, error) {
	scratch, err := openScratch()
	introduction := hello{Version: linkVersion, Rank: rank, Host: host, CPUs: allowedCPUs(), Threads: machine.Threads()}
	return &member{program: program, hello: introduction, scratch: scratch, log: log}, err
}

// allowedCPUs returns the list of CPUs to which Linux confines this process, or "" on other systems.
func allowedCPUs() string {
	status, _ := os.ReadFile("/proc/self/status")
	return string(regexp.MustCompile(`Cpus_allowed_list:.*`).Find(status))
}

// serve follows the orders on a link, and closes the link once the worker has stopped. It returns the last order,
// or errLinkLost, or the error of ctx.
func (m *member) serve(ctx context.Context, l *link) (end, error) {
	// The reader has room for both orders. It outlives them, because the end of the link also cuts a handover short.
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
	_ = l.send(m.hello) // the reader notices a broken link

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

// startWorker starts the worker, and restarts it whenever it crashes. The result stops it: the worker finishes its
// step and hands its state to the coordinator, unless lost is closed, which means that no coordinator would take it.
func (m *member) startWorker(ctx context.Context, s start, lost <-chan struct{}) (stop func(), err error) {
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
		err = cluster.StartWorker("worker", hostPort(m.ip, s.Port), "")
	}
	if err != nil {
		return nil, fmt.Errorf("start the worker of %s: %w", s.Name, err)
	}

	ctx, cancel := context.WithCancel(ctx)
	var supervising sync.WaitGroup
	supervising.Go(func() { _ = cluster.Supervise(ctx, m.log) }) // it gives up only on coordinators

	return func() {
		cancel()
		supervising.Wait()

		worker := cluster.Process("worker")
		supervising.Go(func() { _ = cluster.Stop() }) // it fails only if the worker cannot be killed
		select {
		case <-worker.Done():
		case <-lost:
			_ = worker.Kill() // it may just have ended
		}
		supervising.Wait()
	}, nil
}

// nodeSettings returns the environment variables with which users tune the coordinator and the workers of a launch,
// such as LOCKSTEP_CACHE_SIZE. It leaves out those that would make them part of another cluster, or expose them.
func nodeSettings() (settings []string) {
	ignored := regexp.MustCompile(`^LOCKSTEP_(CONFIG|TOKEN|AUTHORITY|PEERS|JOIN|FORGET_OTHERS|INSECURE|ADVERTISE|SECRET|TLS_.*)=`)
	for _, variable := range os.Environ() {
		if strings.HasPrefix(variable, "LOCKSTEP_") && !ignored.MatchString(variable) {
			settings = append(settings, variable)
		}
	}
	return settings
}

// portableSettings returns those nodeSettings that mean the same on another machine, unlike paths and instruction sets.
func portableSettings() []string {
	portable := regexp.MustCompile(`^LOCKSTEP_(CACHE_SIZE|SENT_DATA|SHARD_CACHE|STEP_TIMEOUT|STOP_TIMEOUT|CPU_PRIORITY)=`)
	return slices.DeleteFunc(nodeSettings(), func(variable string) bool { return !portable.MatchString(variable) })
}
