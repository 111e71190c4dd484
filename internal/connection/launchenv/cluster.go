package launchenv

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// variable is the environment variable that points to the folder in which `lockstep run` describes its temporary
// cluster. The Python package reads it too.
const variable = "LOCKSTEP_RUN"

// LockFile is the file in that folder which `lockstep run` keeps locked for as long as it runs.
const LockFile = "lock"

const clusterFile = "cluster.json"

// Cluster describes the temporary cluster of `lockstep run` to the user's command, which runs inside it.
type Cluster struct {
	// Address is the host:port of the coordinator.
	Address string
	// CA, Cert and Key are the files for mutual TLS.
	CA, Cert, Key string
	// Workers is the number of workers that were ready when the command started.
	Workers int

	dir string // dir is the folder from which Inside has read the description.
}

// Security returns the configuration with which clients connect.
func (c *Cluster) Security() secure.Config { return secure.Config{CA: c.CA, Cert: c.Cert, Key: c.Key} }

// Publish writes a description of the cluster to dir, and returns the environment variables through which the user's
// command finds the cluster. The variables include the ordinary connection settings, which is all that commands such as
// `lockstep jobs` need.
func (c *Cluster) Publish(dir string) (environ []string, err error) {
	text, err := json.Marshal(c)
	if err != nil {
		return nil, err
	}
	environ = slices.Concat(secure.Environ(c.Security()), []string{variable + "=" + dir, "LOCKSTEP_COORDINATORS=" + c.Address})
	return environ, os.WriteFile(filepath.Join(dir, clusterFile), text, 0o600)
}

// Inside returns the cluster of the `lockstep run` that has started this process, or nil if there is none.
func Inside() (*Cluster, error) {
	dir := os.Getenv(variable)
	if dir == "" {
		return nil, nil
	}

	c := &Cluster{dir: dir}
	text, err := os.ReadFile(filepath.Join(dir, clusterFile))
	if err == nil {
		err = json.Unmarshal(text, c)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot find the cluster of the `lockstep run` that started this command (%w). "+
			"That run has ended, or is on another machine. To train without it, unset the environment variable %s", err, variable)
	}
	return c, nil
}

// HasEnded reports whether the `lockstep run` of a cluster that [Inside] has returned has exited or was killed.
func (c *Cluster) HasEnded() bool {
	lock := filepath.Join(c.dir, LockFile)
	_, err := os.Stat(lock)
	return os.IsNotExist(err) || !filelock.Held(lock)
}
