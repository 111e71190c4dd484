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
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/raftnode"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

const (
	minPrepareMemory = 64 << 20 // The child process that prepares data needs some memory just to start.
	minSubmitTimeout = time.Second
)

// Config holds the settings of a coordinator. A duration of zero selects its default.
type Config struct {
	// ID is the coordinator's name within its Raft group. It must not change as long as DataDir exists.
	ID string
	// Listen is the host:port to listen on, for gRPC and Raft.
	Listen string
	// Advertise is the host:port at which others reach this node. It defaults to this node's entry in Peers or, if
	// there is none, to the address that the node listens on.
	Advertise string
	// Peers maps the ids of all coordinators, including this one, to their advertised addresses. If Peers is empty,
	// this coordinator runs alone.
	//
	// Peers must be identical on all nodes when the group is bootstrapped. After that, use `lockstep cluster` to change
	// the membership. A node that restarts with its data at a new address announces that address to the other nodes, so
	// their Peers need no update.
	Peers map[string]string
	// Join makes a node with an empty DataDir wait to be added to an existing group, instead of bootstrapping a new
	// group. Peers must then list the group's members and this node.
	Join bool
	// DataDir holds the Raft log and snapshots, and the blob store.
	DataDir string
	// DataRoots lists the directories, as absolute paths, from which jobs may read files. If it is empty, jobs may read
	// any file on this machine, except that users with the role "submit" may read none. Jobs can never read DataDir or
	// private keys, and can always read their uploaded files.
	DataRoots []string
	// Private lists additional files that jobs may never read, such as a file that contains a token.
	Private []string
	// SentData limits the size in bytes of the blob store, which holds uploads, checkpoints and models.
	//
	// With 0, the store may fill the whole disk, but while it is larger than 100 GiB, old files that are no longer
	// needed are evicted. A negative value has the same effect, and also rejects all uploads.
	SentData int64
	// DownloadModels lets the coordinator download the public models on the Hugging Face Hub that a job names but has
	// not uploaded. They count against SentData. The coordinator uses the hub in HF_ENDPOINT, but never this machine's
	// login or cache. It should be the same on all nodes.
	DownloadModels bool
	// SharedCache means that all workers share this coordinator's DataCache directory and read their training shards
	// from it. The shards are then not copied into the blob store.
	SharedCache bool
	// BaseInPlace means that this is a temporary cluster, which runs on one machine for the duration of one command.
	// Pretrained weights are then read from their original location instead of being copied into the blob store. The
	// coordinator also does not record the evaluation of a finished model, because the command does that itself.
	BaseInPlace bool
	// Siblings, if not nil, makes this the only coordinator of a temporary cluster whose jobs may outlast it, as for
	// `lockstep run`. It lists the data directories of other such coordinators, which may still be running. A job that
	// one of them has begun or finished is continued instead of being trained from the beginning.
	Siblings func() []Sibling
	// DataCache is the directory in which prepared datasets are cached. The nodes on one machine can share it. The
	// default is a subdirectory of DataDir. Jobs may not use its files as input.
	DataCache string
	// Threads is the number of threads that prepare the data of a submitted job; 0 means GOMAXPROCS.
	Threads int
	// Children configures the child processes that parse submitted jobs and read their data. The lockstep commands
	// always set it.
	//
	// If it is unset, as in a program that calls Run directly, jobs are read in the coordinator's own process. A panic
	// is still reported as an error of the job, but memory use is unlimited, and work that ignores SubmitTimeout cannot
	// be killed.
	Children child.Config
	// Kinds registers custom layers and recipes that job files may use. All programs in a cluster must register the
	// same Kinds.
	Kinds nn.Kinds
	// Security configures mutual TLS.
	Security secure.Config
	// Authority is the directory of the certificate authority, which contains ca.pem and ca-key.pem. If it is set, the
	// coordinator issues certificates to workers and users that present a join token, and renews those certificates. If
	// Security lists no files, the coordinator also issues its own certificate. All coordinators of a group must use
	// the same authority.
	Authority string
	// Token is an optional join token for workers. It is valid as long as it is configured here and has not been
	// revoked.
	Token string
	// PageToken is the path of a file that contains the access token for the web UI. The token admits browsers that
	// have no client certificate. The file is created if it does not exist. If PageToken is empty, no token is
	// accepted. A coordinator that has no TLS and is open to other users refuses this setting, because the token does not
	// protect its API.
	PageToken string
	// HTTPHosts lists additional host names under which browsers and Prometheus may reach this node. IP addresses,
	// localhost, the machine's host name and the name in Advertise are always accepted.
	HTTPHosts []string
	// KeepRuns is the number of jobs whose training metrics are kept for the web UI. The oldest are deleted first. The
	// default is 1000. That is also the minimum, because the cluster keeps the latest 1000 succeeded jobs in full.
	KeepRuns int
	// KeepFor is how long an ended job is kept, along with its checkpoints and model. With 0, succeeded jobs are kept
	// until a user deletes them. It should be the same on all nodes.
	KeepFor time.Duration
	// TimeSlice is how long a job may train before it is suspended in favor of a job from another user who has no
	// workers. It should be the same on all nodes. Default 15m.
	TimeSlice time.Duration
	// Log receives structured logs; nil means none.
	Log *zap.Logger

	// ElectionTimeout is how long followers wait without hearing from the leader before they elect a new one. A
	// failover takes about twice this time. The timeout is extended automatically if DataDir is on a slow disk. It must
	// be at least twice the round-trip time between the coordinators. Default 1s.
	ElectionTimeout time.Duration
	// HeartbeatInterval is the time between two heartbeats of a worker. In a large cluster the interval grows
	// automatically, up to a third of WorkerTTL. Default 500ms.
	HeartbeatInterval time.Duration
	// WorkerTTL is how long a worker may send nothing before it is considered lost. It must be at least three heartbeat
	// intervals, so that a single late packet does not cause a worker to be dropped. Default 3s.
	WorkerTTL time.Duration
	// ReconnectGrace is how long a worker may take to reconnect after its stream
	// broke, before it counts as lost. Default 500ms.
	ReconnectGrace time.Duration
	// SubmitTimeout is how long the validation of a submitted job and the preparation of its data may run without
	// making progress. Default 10m.
	SubmitTimeout time.Duration
	// StallTimeout is how long all workers of a job may make no progress before the job is restarted on a newly formed
	// ring of workers. Values below WorkerTTL are raised to WorkerTTL. The timeout doubles with every restart that
	// makes no progress. Default 2m.
	StallTimeout time.Duration

	// Listener, if not nil, is used instead of listening on Listen.
	Listener net.Listener

	// Faults injects disk and clock faults in tests.
	Faults machine.Faults

	// noSync disables fsync to speed up tests. A machine crash would then lose the Raft log.
	noSync bool
	// newestLog overrides buildinfo.LogVersion in tests.
	newestLog uint32
	// selfTest overrides intake.SelfTest in tests.
	selfTest func() error
}

// withDefaults returns a copy of the configuration in which unset fields have their default values.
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

// raftNode returns the configuration of the Raft node. Call withDefaults first.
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
		bad("--listen is missing: give the address to listen on, as host:port")
	}
	if host, _, err := net.SplitHostPort(c.Advertise); err != nil {
		bad("--advertise %q is not a valid address: give host:port", c.Advertise)
	} else if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		bad("--advertise %q: other machines cannot connect to this address; give the name or address of this machine", c.Advertise)
	}
	for id, address := range c.Peers {
		if _, _, err := net.SplitHostPort(address); id == "" || err != nil {
			bad("the entry %s=%s of --peers is not valid: write it as id=host:port", id, address)
		}
	}
	if own, ok := c.Peers[c.ID]; !ok {
		bad("--peers does not list %q: it must name every coordinator, including this one", c.ID)
	} else if own != c.Advertise {
		bad("--peers lists this coordinator as %s=%s, but --advertise is %s: they must agree", c.ID, own, c.Advertise)
	} else if n := len(raftnode.PeerName(c.ID, own, buildinfo.LogVersion)); len(c.Peers) > 1 && n > raftnode.MaxName {
		bad("--id and the address are too long: they take %d bytes, at most %d are allowed", n, raftnode.MaxName)
	}
	if c.Siblings != nil && len(c.Peers) > 1 {
		bad("Siblings is set, but only a coordinator without --peers can continue the jobs of other clusters")
	}
	if c.Join && len(c.Peers) < 2 {
		bad("--join needs --peers: name the coordinators of the group, and this one")
	}
	if minTTL := 3 * c.HeartbeatInterval; c.WorkerTTL < minTTL {
		bad("--worker-ttl %s: must be at least %s, which is three heartbeat intervals", c.WorkerTTL, minTTL)
	}
	if c.ElectionTimeout < 50*time.Millisecond {
		bad("ElectionTimeout %s: must be at least 50ms", c.ElectionTimeout)
	}
	if c.KeepRuns < cluster.MaxEnded {
		bad("--keep-runs %d: must be at least %d", c.KeepRuns, cluster.MaxEnded)
	}
	if c.DownloadModels && c.SentData < 0 {
		bad("--download-models needs space for uploads, but --sent-data 0 allows none: remove one of the two flags")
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
