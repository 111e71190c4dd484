package localcluster

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/transport/join"
)

// The part of a cluster with other machines that runs on this one. The caller starts the processes one
// by one, because the workers need a token from the coordinator.

// New returns a cluster without processes.
func New(config Config) (*Cluster, error) {
	if err := config.Validate(); err != nil {
		return nil, err
	}
	config.StopGrace = cmp.Or(config.StopGrace, stopGrace)
	c := &Cluster{config: config, exits: make(chan error, 2*workerPort)}
	return c, c.makeDir()
}

// StartCoordinator starts the only coordinator of a cluster from New, with further variables and arguments. Its id
// must begin with c. Unless the settings have --data-roots, jobs cannot name files of this machine, which other
// machines lack, so they are uploaded. The workers of this machine call it at the address local.
func (c *Cluster) StartCoordinator(id, listen, advertise, local string, env []string, more ...string) error {
	c.addresses = []string{local}
	args := []string{"coordinator", "--id", id, "--listen", listen, "--advertise", advertise, "--data-dir", filepath.Join(c.config.Dir, id),
		"--threads", strconv.Itoa(c.config.DecoderThreads())}
	if !slices.ContainsFunc(c.config.settings(id), func(arg string) bool { return strings.HasPrefix(arg, "--data-roots=") }) {
		root := filepath.Join(c.config.Dir, "data")
		if err := os.MkdirAll(root, 0o755); err != nil {
			return err
		}
		args = append(args, "--data-roots", root)
	}
	return c.launch(id, advertise, slices.Concat(args, c.config.dataCacheArgs(), more), env)
}

// StartWorker starts a worker that joins with a token, and wants the machine's name. One that has joined before
// needs no token. The name of its process and its directory must begin with w.
func (c *Cluster) StartWorker(name, listen, token string) error {
	if token == "" {
		return c.startWorker(name, listen, nil, "--id", joinedName(filepath.Join(c.config.Dir, name), name))
	}
	host, _ := os.Hostname()
	// Other users of the machine can read arguments, but not the environment.
	return c.startWorker(name, listen, []string{"LOCKSTEP_TOKEN=" + token}, "--id", join.WorkerName(cmp.Or(host, name)))
}

// joinedName returns the name under which the cluster knows the node with this data directory, or else fallback.
func joinedName(dataDir, fallback string) string {
	if id, _ := join.Load(join.NodeDir(dataDir)); id != nil { // the node reports a damaged one
		return id.Record().Name
	}
	return fallback
}

// NodeName returns the name under which the cluster knows a process.
func (c *Cluster) NodeName(process string) string {
	return joinedName(filepath.Join(c.config.Dir, process), process)
}
