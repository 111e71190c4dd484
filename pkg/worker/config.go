package worker

import (
	"errors"
	"fmt"
	"net"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/child"
	"github.com/lockstep-ml/lockstep/internal/base/labels"
	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Config holds the settings of a worker. A duration of zero selects its default.
type Config struct {
	// ID names the worker in the cluster. It must be unique, and stay the same
	// when the worker restarts.
	ID string
	// Labels describe the machine, for example "private". The worker is assigned only jobs whose required labels are
	// all in this list.
	Labels []string
	// Coordinators lists the host:port addresses of some or all coordinators. Any coordinator can redirect the worker
	// to the leader.
	Coordinators []string
	// Learn is an optional hook that is called whenever the leader sends the addresses of all coordinators. The worker
	// then uses the addresses that Learn returns instead of Coordinators. The leader sends addresses only to workers
	// that joined the cluster with a token.
	Learn func(members []string) (coordinators []string)
	// Listen is the host:port to listen on for other workers. Port 0 picks a free one.
	Listen string
	// Advertise is the host:port at which others reach this worker. By default it is the
	// address that the worker listens on.
	Advertise string
	// Metrics is the host:port on which Prometheus metrics are served. If it is empty, no metrics are served. Without
	// TLS the metrics are reachable only from this machine, unless Secure.Insecure is set.
	Metrics string
	// HTTPHosts lists additional host names under which the metrics may be requested. IP addresses, localhost, the
	// machine's name and the host in Advertise are always accepted.
	HTTPHosts []string
	// DataDir is the directory for checkpoints and models. Each worker needs its own.
	DataDir string
	// CheckpointDir, if not empty, is the directory for checkpoints, instead of DataDir. If it is set, the worker does
	// not wait to upload its training state to the coordinators when it shuts down.
	CheckpointDir string
	// SaveLast makes the worker save a checkpoint at the end of every job. By default, the last checkpoint of a large
	// model is skipped unless one is due anyway.
	SaveLast bool
	// ContinueFrom, if not empty, is the path of a checkpoint file from another cluster. The job that wrote the
	// checkpoint resumes from it, unless this worker has its own checkpoint of that job. Other jobs ignore the file.
	ContinueFrom string
	// ContinueJobs lists resolved job files (with all defaults filled in) of earlier jobs. Any job with the same data
	// may resume from a checkpoint of one of these jobs. The caller must ensure that the new job would have computed
	// the finished steps identically.
	ContinueJobs []string
	// DataRoots lists the absolute paths of the directories from which jobs may read files. If it is empty, jobs may
	// read any file on this machine except private keys and the contents of DataDir. Data that users upload with a job
	// are always readable.
	DataRoots []string
	// Private lists additional files that jobs may never read, such as a file that contains a token.
	Private []string
	// CacheSize limits the total size in bytes of all caches: checkpoints, models, shards, uploads and prepared
	// datasets, including those in DataCache. Only files that are in use or have no other copy may exceed the limit.
	//
	// If it is 0, the limit is 100 GiB or half of the available disk space, whichever is less. The available space is
	// the free space plus what the caches already occupy. This default is raised to the sum of SentData and ShardCache
	// if that is more.
	CacheSize int64
	// SentData limits the size in bytes of the cache for data that users upload with their jobs. 0 means 100 GiB. If it
	// is negative, the worker accepts no uploads.
	SentData int64
	// ShardCache limits the size in bytes of the cache for dataset shards. Records are shuffled within windows of the
	// dataset, and the cache must be large enough for the windows from which this worker reads. If it is 0, the limit
	// is the smallest of 100 GiB, CacheSize, and half of the disk space that is free or already holds shards.
	ShardCache int64
	// DataCache is a directory for caching prepared datasets, which the workers and coordinators on one machine can
	// share. If it is empty, there is no shared cache. Jobs may not read its files as their data.
	DataCache string
	// CopyCheckpoints is an S3 URL of the form s3://BUCKET/FOLDER. If it is set, checkpoints and models are copied
	// there in addition to being stored on the coordinators. It must be the same on all workers.
	CopyCheckpoints string
	// Threads is the number of threads for arithmetic and for decoding data. If it is 0, the worker uses one thread per
	// physical core for arithmetic, and one per logical CPU for decoding.
	Threads int
	// ISA selects the kernels: "avx512", "avx2" or "portable". Empty means the fastest
	// that this machine supports.
	ISA string
	// Audit, if not empty, is the path of a file to which the worker logs which training records each step used. This
	// costs one write per step for each of the worker's lanes (slices of the global batch).
	Audit string
	// Kinds registers custom layers and training recipes that job files may use. All programs in a cluster must
	// register the same kinds.
	Kinds nn.Kinds
	// Children configures the child processes in which an idle worker decodes images and tokenizes texts on behalf of
	// the leader. With the zero value, the worker does this in its own process, without resource limits.
	Children child.Config
	// Secure configures mutual TLS.
	Secure secure.Config

	// ConnectTimeout limits how long the worker tries to reach its neighbors in a new ring. The default is 10 s. It
	// also limits the wait for a coordinator's reply, although that wait never exceeds 3 s.
	ConnectTimeout time.Duration
	// StepTimeout is how long this worker's own work, or a transfer of the training state, may go without progress. A
	// worker that hangs for longer is treated as lost. Work that makes progress may take any amount of time. The
	// default is 60 s.
	StepTimeout time.Duration
	// StopTimeout is how long the worker may take to finish its current step when it shuts down. If the step takes
	// longer, the worker abandons it and saves the state from before the step. The default is 15 s.
	StopTimeout time.Duration

	// Listener, if not nil, is used instead of listening on Listen.
	Listener net.Listener
	// Faults lets tests inject disk faults and override the machine's memory size and speed.
	Faults machine.Faults
	// Log receives structured logs; nil means none.
	Log *zap.Logger
	// Ready, if not nil, is called once with the worker's advertised address when the worker has started serving.
	Ready func(address string)
}

func (c Config) withDefaults() Config {
	if c.ConnectTimeout <= 0 {
		c.ConnectTimeout = 10 * time.Second
	}
	if c.StepTimeout <= 0 {
		c.StepTimeout = time.Minute
	}
	if c.StopTimeout <= 0 {
		c.StopTimeout = leaveTimeout
	}
	if c.Log == nil {
		c.Log = zap.NewNop()
	}
	return c
}

// Validate reports everything that is wrong with the configuration.
func (c Config) Validate() error {
	var errs []error
	if c.ID == "" {
		errs = append(errs, errors.New("--id is missing: give the worker a unique name, for example w1"))
	}
	if _, err := labels.Parse(c.Labels...); err != nil {
		errs = append(errs, fmt.Errorf("--label: %w", err))
	}
	if len(c.Coordinators) == 0 {
		errs = append(errs, errors.New("--coordinators is missing: give host:port of one or more coordinators"))
	}
	for _, a := range c.Coordinators {
		if _, _, err := net.SplitHostPort(a); err != nil {
			errs = append(errs, fmt.Errorf("--coordinators %q: expected host:port", a))
		}
	}
	if _, _, err := net.SplitHostPort(c.Listen); err != nil {
		errs = append(errs, fmt.Errorf("--listen %q: expected host:port", c.Listen))
	}
	if c.Advertise != "" {
		if _, _, err := net.SplitHostPort(c.Advertise); err != nil {
			errs = append(errs, fmt.Errorf("--advertise %q: expected host:port, or [host]:port with IPv6", c.Advertise))
		}
	}
	if c.Metrics != "" {
		if _, _, err := net.SplitHostPort(c.Metrics); err != nil {
			errs = append(errs, fmt.Errorf("--metrics-listen %q: expected host:port", c.Metrics))
		}
	}
	if c.DataDir == "" {
		errs = append(errs, errors.New("--data-dir is missing: give a directory for this worker's checkpoints and models"))
	}
	if c.CacheSize < 0 {
		errs = append(errs, errors.New("--cache-size must be more than 0"))
	}
	if c.ShardCache < 0 {
		errs = append(errs, errors.New("--shard-cache must be more than 0"))
	}
	if c.Threads < 0 {
		errs = append(errs, fmt.Errorf("--threads %d: must be 0 (all cores) or more", c.Threads))
	}
	if _, err := pathscope.Within(c.DataRoots); err != nil {
		errs = append(errs, fmt.Errorf("--data-roots %w", err))
	}
	if c.CopyCheckpoints != "" {
		if err := remote.Folder(c.CopyCheckpoints).Check(); err != nil {
			errs = append(errs, fmt.Errorf("--copy-checkpoints %w", err))
		}
	}
	errs = append(errs, c.Secure.Validate())
	return errors.Join(errs...)
}

// advertised returns the address at which other machines can reach this worker. listening is the address of the
// worker's listener.
func (c Config) advertised(listening net.Addr) (string, error) {
	if host, port, err := net.SplitHostPort(c.Advertise); err == nil {
		return net.JoinHostPort(host, port), nil // Rejoining the parts removes any brackets around an IPv4 address.
	}
	host, port, err := net.SplitHostPort(listening.String())
	if err != nil {
		return "", fmt.Errorf("--listen: %w", err)
	}
	if configured, _, err := net.SplitHostPort(c.Listen); err == nil && configured != "" {
		host = configured
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		return "", fmt.Errorf("--listen %s listens on every address of this machine: use --advertise host:port to tell the other machines which one to connect to", c.Listen)
	}
	return net.JoinHostPort(host, port), nil
}

// ownsProcess reports whether the worker has its process to itself. A worker without an executable for child processes
// is embedded in another program, such as a test, whose crashes and threads are not the worker's.
func (c Config) ownsProcess() bool { return c.Children.Program != "" }
