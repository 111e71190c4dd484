package localcluster

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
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

// StartCoordinator starts the only coordinator of a cluster from New, with further arguments. Its id
// must begin with c. Jobs cannot name files of this machine, which other machines lack, so they are uploaded.
// The workers of this machine call it at the address local.
func (c *Cluster) StartCoordinator(id, listen, advertise, local string, more ...string) error {
	c.addresses = []string{local}
	args := []string{"coordinator", "--id", id, "--listen", listen, "--advertise", advertise,
		"--data-dir", filepath.Join(c.config.Dir, id), "--data-roots", filepath.Join(c.config.Dir, "data")}
	if err := os.MkdirAll(filepath.Join(c.config.Dir, "data"), 0o755); err != nil {
		return err
	}
	return c.launch(id, advertise, slices.Concat(args, c.config.dataCacheArgs(), more), nil)
}

// StartWorker starts a worker that joins with a token, and wants the machine's name. The name of its process and
// its directory must begin with w.
func (c *Cluster) StartWorker(name, listen, token string) error {
	host, _ := os.Hostname()
	// Other users of the machine can read arguments, but not the environment.
	return c.startWorker(name, listen, []string{"LOCKSTEP_TOKEN=" + token}, "--id", cmp.Or(host, name))
}
