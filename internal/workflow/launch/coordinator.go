package launch

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/node/daemon"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator"
)

// These are the names of the coordinator's data directory and log file. Both are in the state folder, which `lockstep
// run` keeps so that a later run can continue unfinished work.
const (
	coordinatorDir = "coordinator"
	coordinatorLog = "coordinator.log"
)

// runCoordinator runs the coordinator of the launch inside this process until ctx ends.
func (f *first) runCoordinator(ctx context.Context, listen string, security secure.Config) error {
	state := f.state.path
	logPath := filepath.Join(state, coordinatorLog)
	log, err := os.OpenFile(logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()

	dataRoot, err := f.dataRoot(state)
	if err != nil {
		return err
	}
	settings := nodeSettings()
	node, err := daemon.CoordinatorFromEnv(func(name string) (string, bool) {
		return os.Getenv(name), slices.ContainsFunc(settings, func(setting string) bool { return strings.HasPrefix(setting, name+"=") })
	})
	if err != nil {
		return fmt.Errorf("the coordinator cannot start: %w", err)
	}

	conf := &node.Config
	conf.ID, conf.Kinds = "c1", f.Kinds
	conf.Listen, conf.Advertise = listen, f.access.address
	conf.DataDir, conf.DataCache = filepath.Join(state, coordinatorDir), f.DataCache
	conf.Security.CA, conf.Security.Cert, conf.Security.Key = security.CA, security.Cert, security.Key
	conf.PageToken = f.access.tokenFile()
	conf.Siblings = func() []coordinator.Sibling { return f.siblings(state) }
	// Do not override LOCKSTEP_DATA_ROOTS, because the user knows best which folders the machines share.
	if len(conf.DataRoots) == 0 {
		conf.DataRoots = []string{dataRoot}
	}
	if len(f.Hosts) > 0 {
		// Workers send heartbeats and data over the same ssh connection. On a slow link the heartbeats can be delayed
		// behind the data, so allow more time before a worker counts as lost.
		conf.WorkerTTL = 10 * time.Second
	}

	if err := node.Run(ctx, &lossyLog{file: log, path: logPath, user: f.log}); err != nil {
		return fmt.Errorf("the coordinator has failed: %w; its log is %s", err, logPath)
	}
	return nil
}

// dataRoot returns the folder whose files a job may use without uploading them.
//
// Workers read some files directly, such as initial weights, so all ranks must be able to see this folder. That is true
// of Config.Dir if the ranks found each other through it, or run on one machine. Otherwise dataRoot returns an empty
// folder, so that all data is uploaded.
func (c Config) dataRoot(state string) (string, error) {
	if len(c.Hosts) == 0 && (c.Secret == "" || c.Task.OneMachine) {
		return c.Dir, nil
	}
	empty := filepath.Join(state, "data")
	return empty, os.MkdirAll(empty, 0o700)
}
