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

// This file runs the local part of a cluster that other machines can join. The caller starts the processes one by one,
// because the workers need a join token from the coordinator.

// New returns a cluster without processes.
func New(config Config) (*Cluster, error) {
	if err := config.Validate(); err != nil {
		return nil, err
	}
	config.StopGrace = cmp.Or(config.StopGrace, stopGrace)
	c := &Cluster{config: config, exits: make(chan error, 2*workerPort)}
	return c, c.makeDir()
}

// StartCoordinator starts the only coordinator of a cluster that was created by [New], with additional environment
// variables and arguments. The id must begin with "c". The local argument is the address at which this machine's
// workers reach the coordinator.
//
// Unless the user's settings include --data-roots, jobs may not refer to files on this machine, because the other
// machines do not have them. Clients upload such files instead.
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

// StartWorker starts a worker that joins the cluster with a token, and requests the machine's host name as its id. A
// worker that has joined before needs no token. The name argument names the process and its data directory, and must
// begin with "w".
func (c *Cluster) StartWorker(name, listen, token string) error {
	if token == "" {
		return c.startWorker(name, listen, nil, "--id", joinedName(filepath.Join(c.config.Dir, name), name))
	}
	host, _ := os.Hostname()
	// Pass the token in the environment, because other users of the machine can read a process's arguments.
	return c.startWorker(name, listen, []string{"LOCKSTEP_TOKEN=" + token}, "--id", join.WorkerName(cmp.Or(host, name)))
}

// joinedName returns the name under which the node with this data directory joined the cluster. It returns the fallback
// if the node has not joined.
func joinedName(dataDir, fallback string) string {
	// Ignore the error: the node itself reports a damaged identity.
	if id, _ := join.Load(join.NodeDir(dataDir)); id != nil {
		return id.Record().Name
	}
	return fallback
}

// NodeName returns the node id that a process, such as "w1", has in the cluster.
func (c *Cluster) NodeName(process string) string {
	return joinedName(filepath.Join(c.config.Dir, process), process)
}
