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
	// Labels describe the machine, such as "private". It gets the jobs that require no other labels.
	Labels []string
	// Coordinators lists the host:port of some or all coordinators. Any of them can
	// name the leader.
	Coordinators []string
	// Learn, if not nil, is called with the addresses of all coordinators whenever the leader names them, which
	// it does for workers that have joined with a token. Its result replaces Coordinators.
	Learn func(members []string) (coordinators []string)
	// Listen is the host:port to listen on for other workers. Port 0 picks a free one.
	Listen string
	// Advertise is the host:port at which others reach this worker. By default it is the
	// address that the worker listens on.
	Advertise string
	// Metrics is the host:port at which Prometheus gets metrics; empty means nowhere. Without
	// TLS only this machine can reach it, unless Secure.Insecure is set.
	Metrics string
	// HTTPHosts lists host names by which Prometheus may reach Metrics, besides IP addresses,
	// localhost, the machine's name and the name in Advertise.
	HTTPHosts []string
	// DataDir is the directory for checkpoints and models. Each worker needs its own.
	DataDir string
	// CheckpointDir, if not empty, holds the checkpoints instead of DataDir. A worker that stops then hands no state over.
	CheckpointDir string
	// SaveLast saves the last state of every job, also a large one for which no checkpoint is due.
	SaveLast bool
	// ContinueFrom, if not empty, is a checkpoint file from another cluster. The job that it belongs to
	// continues from it, unless this worker has a checkpoint of its own. Other jobs ignore it.
	ContinueFrom string
	// ContinueJobs lists files with resolved jobs whose checkpoints any job with the same data continues. The caller
	// vouches that the finished steps are the same.
	ContinueJobs []string
	// DataRoots lists the directories, with absolute paths, whose files jobs may name; empty
	// allows all files of this machine except DataDir and keys. Data that users send with jobs are always allowed.
	DataRoots []string
	// Private lists further files that jobs may never read, such as one that has a token.
	Private []string
	// CacheSize is the number of bytes that all caches may take together: checkpoints, models, shards, uploads and
	// prepared datasets, those in ImageCache too. Only what is in use or has no other copy may exceed it. 0 means 100 GiB,
	// or half of the disk space if that is less, but at least SentData plus ShardCache.
	CacheSize int64
	// SentData is the largest number of bytes to keep of data that users send; 0 means 100
	// GiB, and a negative number accepts none.
	SentData int64
	// ShardCache is the largest number of bytes to keep of the shards of datasets. It must hold the
	// shuffle windows of this worker's lanes. 0 means 100 GiB, or half of the disk space or CacheSize if that is less.
	ShardCache int64
	// ImageCache is a directory for prepared datasets, which the nodes of one machine can share; empty
	// means none. Jobs may not name its files.
	ImageCache string
	// CopyCheckpoints is the address of a folder in S3, s3://BUCKET/FOLDER, to which checkpoints and
	// models are copied, besides the copies on the coordinators. It must be the same on all
	// workers. Empty means none.
	CopyCheckpoints string
	// Threads is the number of threads for arithmetic and for decoding data. 0 means one per core for
	// arithmetic, and one per logical CPU for data.
	Threads int
	// ISA selects the kernels: "avx512", "avx2" or "portable". Empty means the fastest
	// that this machine supports.
	ISA string
	// Audit is a file to which the worker appends the records of every step (see audit).
	// Empty means none. The audit costs one write per lane and step.
	Audit string
	// Kinds adds layers and recipes to those that job files may name. All programs of a
	// cluster must have the same.
	Kinds nn.Kinds
	// Children configures the processes in which a free worker decodes images and tokenizes texts for the
	// leader. With the zero value it does so in its own process, without limits.
	Children child.Config
	// Secure configures mutual TLS.
	Secure secure.Config

	// ConnectTimeout bounds the wait to reach the neighbours in a new ring, by default
	// 10 s, and the wait for a coordinator's answer, which is never longer than 3 s.
	ConnectTimeout time.Duration
	// StepTimeout is how long this worker's own work, or the transfer of a state, may stand still. A worker
	// whose work hangs for longer counts as lost. Work that advances may take any time. Default 60 s.
	StepTimeout time.Duration
	// StopTimeout is how long a worker that stops may take to finish its step. A longer step is
	// given up, and the state before it is saved. Default 15 s.
	StopTimeout time.Duration

	// Listener, if not nil, is used instead of listening on Listen.
	Listener net.Listener
	// Faults makes the disk misbehave, and sets memory and speed, for tests.
	Faults machine.Faults
	// Log receives structured logs; nil means none.
	Log *zap.Logger
	// Ready, if not nil, is called once when the worker serves, with its advertised
	// address.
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
		errs = append(errs, errors.New("--cache-size: must be more than 0"))
	}
	if c.ShardCache < 0 {
		errs = append(errs, errors.New("--shard-cache: must be more than 0"))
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

// advertised returns the address at which others reach this worker, given the one that it
// listens on.
func (c Config) advertised(listening net.Addr) (string, error) {
	if host, port, err := net.SplitHostPort(c.Advertise); err == nil {
		return net.JoinHostPort(host, port), nil // without brackets around an IPv4 address
	}
	host, port, err := net.SplitHostPort(listening.String())
	if err != nil {
		return "", fmt.Errorf("--listen: %w", err)
	}
	if configured, _, err := net.SplitHostPort(c.Listen); err == nil && configured != "" {
		host = configured
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		return "", fmt.Errorf("--listen %s listens on every address of this machine: use --advertise host:port to tell others which one to call", c.Listen)
	}
	return net.JoinHostPort(host, port), nil
}
