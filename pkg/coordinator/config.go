package coordinator

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/base/child"
	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/raftnode"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

const (
	minPrepareMemory = 64 << 20 // a child needs some of it to start
	minSubmitTimeout = time.Second
)

// Config holds the settings of a coordinator. A duration of zero selects its default.
type Config struct {
	// ID is the node's name in the group. It must stay the same as long as DataDir exists.
	ID string
	// Listen is the host:port to listen on, for gRPC and Raft.
	Listen string
	// Advertise is the host:port at which others reach this node; "" means Listen.
	Advertise string
	// Peers maps the ids of all coordinators, including this one, to their
	// advertised addresses; empty means a group of one. It must be the same on
	// all nodes when the group is bootstrapped; later `lockstep cluster` changes the members.
	// A node that starts with its data at a new address tells the others, whose Peers may stay.
	Peers map[string]string
	// Join makes a node without data wait until a group adds it, instead of bootstrapping one.
	// Peers then names the members of that group and this node.
	Join bool
	// DataDir holds the Raft log and snapshots, and the blob store.
	DataDir string
	// DataRoots lists the directories, with absolute paths, whose files jobs may name; empty
	// allows all files of this machine, but none to the role submit. DataDir and keys are never
	// allowed, and uploads always.
	DataRoots []string
	// Private lists further files that jobs may never read, such as one that has a token.
	Private []string
	// SentData is the largest number of bytes in the blob store, for uploads, checkpoints and
	// models. 0 means the whole disk, with unneeded files trimmed to 100 GiB; a negative number does too, but refuses uploads.
	SentData int64
	// SharedCache means that all workers have the same ImageCache, and read the shards of jobs from
	// there. The blob store then gets no copy of them.
	SharedCache bool
	// BaseInPlace means that the cluster lasts for one command on one machine. The files that models start from
	// are then read where they are, and the blob store gets no copy. Recording the examination of a model is left to that command.
	BaseInPlace bool
	// ImageCache is a directory for prepared datasets, which the nodes of one machine can share; empty
	// means one in DataDir. Jobs may not name its files.
	ImageCache string
	// Threads is the number of threads that prepare the data of a submitted job; 0 means GOMAXPROCS.
	Threads int
	// Children configures the processes that read jobs and their data. The commands set it. Without
	// it, as in a program that calls Run itself, jobs are read in this process: a panic is an error
	// of the job, but memory is not limited, and work that ignores SubmitTimeout is not ended.
	Children child.Config
	// Kinds adds layers and recipes to those that job files may name. All programs
	// of a cluster must have the same.
	Kinds nn.Kinds
	// Security configures mutual TLS.
	Security secure.Config
	// Authority is a directory with ca.pem and ca-key.pem. With it the coordinator admits workers and
	// users that have a token, and renews their certificates. If Security names no files, it also issues
	// its own. All coordinators of a group need the same.
	Authority string
	// Token, if not empty, is a token that admits workers for as long as it is set here and not revoked.
	Token string
	// PageToken is the path of a file with the token that lets browsers without a certificate use
	// the web UI; it is made if there is none. Empty means that only certificates count.
	PageToken string
	// HTTPHosts lists host names by which browsers and Prometheus may reach this node, besides IP
	// addresses, localhost, the machine's name and the name in Advertise.
	HTTPHosts []string
	// KeepRuns is the number of jobs whose measurements are kept for the web UI; the oldest go
	// first. It is at least 1000, the number of succeeded jobs that are not archived. Default 1000.
	KeepRuns int
	// KeepFor is how long jobs are kept after they have ended, with their checkpoints and models;
	// 0 keeps those that have succeeded until they are deleted. It should be the same on all nodes.
	KeepFor time.Duration
	// TimeSlice is how long a job trains before it is suspended for that of another user who has no workers.
	// It should be the same on all nodes. Default 15m.
	TimeSlice time.Duration
	// Log receives structured logs; nil means none.
	Log *zap.Logger

	// ElectionTimeout is how long followers wait for a silent leader before they
	// elect another. Failover takes about twice this time. It is longer if the disk of DataDir is slow,
	// and must be at least twice the round trip between the coordinators. Default 1s.
	ElectionTimeout time.Duration
	// HeartbeatInterval is the time between the heartbeats of a worker. With many workers it grows, up to
	// a third of WorkerTTL. Default 500ms.
	HeartbeatInterval time.Duration
	// WorkerTTL is how long a worker may be silent before it counts as lost. It must
	// be at least three heartbeats, so that one late packet loses no worker. Default 3s.
	WorkerTTL time.Duration
	// ReconnectGrace is how long a worker may take to reconnect after its stream
	// broke, before it counts as lost. Default 500ms.
	ReconnectGrace time.Duration
	// SubmitTimeout is how long the check of a submitted job and its data may go without
	// progress. Default 10m.
	SubmitTimeout time.Duration
	// StallTimeout is how long the work of all members of a job may stand still before its generation is
	// replaced; at least WorkerTTL counts. It doubles with every attempt that makes no progress. Default 2m.
	StallTimeout time.Duration

	// Listener, if not nil, is used instead of listening on Listen.
	Listener net.Listener

	// Faults makes the disk and the clock misbehave, for tests.
	Faults machine.Faults

	// For tests: noSync does not wait for the disk, so that a crash of the machine loses the log.
	noSync bool
	// For tests: newestLog replaces buildinfo.LogVersion.
	newestLog uint32
	// For tests: selfTest replaces intake.SelfTest.
	selfTest func() error
}

// withDefaults returns c with defaults for the settings that are missing.
func (c Config) withDefaults() Config {
	c.newestLog = cmp.Or(c.newestLog, buildinfo.LogVersion)
	if c.selfTest == nil {
		c.selfTest = sync.OnceValue(intake.SelfTest)
	}
	def := func(d *time.Duration, v time.Duration) {
		if *d == 0 {
			*d = v
		}
	}
	def(&c.ElectionTimeout, time.Second)
	def(&c.HeartbeatInterval, 500*time.Millisecond)
	def(&c.WorkerTTL, 3*time.Second)
	def(&c.ReconnectGrace, 500*time.Millisecond)
	def(&c.SubmitTimeout, 10*time.Minute)
	def(&c.StallTimeout, 2*time.Minute)
	if c.KeepRuns == 0 {
		c.KeepRuns = cluster.MaxEnded
	}
	if c.Log == nil {
		c.Log = zap.NewNop()
	}
	if c.Advertise == "" {
		c.Advertise = c.Peers[c.ID]
	}
	if c.Advertise == "" && c.Listener != nil {
		c.Advertise = c.Listener.Addr().String()
	}
	if c.Advertise == "" {
		c.Advertise = c.Listen
	}
	if len(c.Peers) == 0 {
		c.Peers = map[string]string{c.ID: c.Advertise}
	}
	return c
}

// raftNode returns the settings of the Raft node. c must have its defaults.
func (c Config) raftNode(state *replica.FSM) raftnode.Config {
	return raftnode.Config{
		ID: c.ID, Advertise: c.Advertise, DataDir: c.DataDir, Peers: c.Peers, Join: c.Join, ElectionTimeout: c.ElectionTimeout,
		Log: c.Log.Named(c.ID), Faults: c.Faults, NoSync: c.noSync, FSM: state,
		CheckCommand: state.CheckEntry,
	}
}

// Validate reports everything that is wrong with the configuration.
func (c Config) Validate() error {
	c = c.withDefaults()
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if c.ID == "" {
		bad("--id is missing: give the coordinator a name, for example c1")
	}
	if c.DataDir == "" {
		bad("--data-dir is missing: give a directory for the coordinator's log")
	}
	if c.Listen == "" && c.Listener == nil {
		bad("--listen is missing: give host:port")
	}
	if host, _, err := net.SplitHostPort(c.Advertise); err != nil {
		bad("--advertise %q: give host:port", c.Advertise)
	} else if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		bad("--advertise %q: others cannot connect to this address; give the name or address of this machine", c.Advertise)
	}
	for id, address := range c.Peers {
		if _, _, err := net.SplitHostPort(address); id == "" || err != nil {
			bad("--peers %s=%s: give id=host:port", id, address)
		}
	}
	if own, ok := c.Peers[c.ID]; !ok {
		bad("--peers does not list %q: it must name every coordinator, including this one", c.ID)
	} else if own != c.Advertise {
		bad("--peers says %s=%s, --advertise says %s: they must agree", c.ID, own, c.Advertise)
	} else if n := len(raftnode.PeerName(c.ID, own, buildinfo.LogVersion)); len(c.Peers) > 1 && n > raftnode.MaxName {
		bad("--id and the address are too long: they take %d bytes, at most %d are allowed", n, raftnode.MaxName)
	}
	if c.Join && len(c.Peers) < 2 {
		bad("--join needs --peers: name the coordinators of the group, and this one")
	}
	if minTTL := 3 * c.HeartbeatInterval; c.WorkerTTL < minTTL {
		bad("--worker-ttl %s: must be at least %s, three heartbeats", c.WorkerTTL, minTTL)
	}
	if c.ElectionTimeout < 50*time.Millisecond {
		bad("ElectionTimeout %s: must be at least 50ms", c.ElectionTimeout)
	}
	if c.KeepRuns < cluster.MaxEnded {
		bad("--keep-runs %d: must be at least %d", c.KeepRuns, cluster.MaxEnded)
	}
	if c.Threads < 0 {
		bad("--threads %d: must be 0 (all cores) or more", c.Threads)
	}
	if c.TimeSlice < 0 {
		bad("--time-slice %s: must not be negative", c.TimeSlice)
	}
	if c.KeepFor < 0 {
		bad("--keep-for %s: must not be negative", c.KeepFor)
	}
	if _, err := pathscope.Within(c.DataRoots); err != nil {
		bad("--data-roots %w", err)
	}
	return errors.Join(append(errs, c.validateChildren(), c.identity().Validate(), c.Security.Validate())...)
}

func (c Config) validateChildren() (err error) {
	if c.Children.Memory != 0 && c.Children.Memory < minPrepareMemory {
		err = fmt.Errorf("--prepare-memory: must be at least %g GiB", float64(minPrepareMemory)/(1<<30))
	}
	if c.Children.Parallel < 0 {
		err = errors.Join(err, fmt.Errorf("--prepare-jobs %d: must be at least 1", c.Children.Parallel))
	}
	if c.Children.Program != "" && c.SubmitTimeout < minSubmitTimeout {
		err = errors.Join(err, fmt.Errorf("--prepare-timeout %s: must be at least %s", c.SubmitTimeout, minSubmitTimeout))
	}
	return err
}
