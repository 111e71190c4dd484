package launch

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/node/daemon"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
	"github.com/lockstep-ml/lockstep/pkg/coordinator"
)

// These are the names of the coordinator's data directory and log file. Both are in the state folder, which `lockstep
// run` keeps so that a later run can continue unfinished work.
const (
	coordinatorDir = "coordinator"
	coordinatorLog = "coordinator.log"
)

// coordinatorSettings holds the settings for the coordinator of `lockstep run`. They are chosen by rank 0, the process
// that runs the coordinator.
type coordinatorSettings struct {
	state             string // state is the path of the folder that holds the coordinator's data, as returned by Config.newState.
	listen, advertise string
	pageToken         string // pageToken is the file with the token for the web UI.
	security          secure.Config
}

// runCoordinator runs the command `lockstep coordinator` inside this process until ctx ends.
func (c Config) runCoordinator(ctx context.Context, s coordinatorSettings) error {
	logPath := filepath.Join(s.state, coordinatorLog)
	log, err := os.OpenFile(logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()

	dataRoot, err := c.dataRoot(s.state)
	if err != nil {
		return err
	}
	args := []string{
		"--id", "c1", "--listen", s.listen, "--advertise", s.advertise, "--log-format", "text",
		"--data-dir", filepath.Join(s.state, coordinatorDir), "--data-cache", c.DataCache, "--page-token", s.pageToken,
		"--tls-ca", s.security.CA, "--tls-cert", s.security.Cert, "--tls-key", s.security.Key,
	}
	// Do not override LOCKSTEP_DATA_ROOTS, because the user knows best which folders the machines share.
	if os.Getenv(config.Env("data-roots")) == "" {
		args = append(args, "--data-roots", csvField(dataRoot))
	}
	if len(c.Hosts) > 0 {
		// Workers send heartbeats and data over the same ssh connection. On a slow link the heartbeats can be delayed
		// behind the data, so allow more time before a worker counts as lost.
		args = append(args, "--worker-ttl", "10s")
	}

	cmd := daemon.CoordinatorWith(coordinator.Config{Kinds: c.Kinds, Siblings: func() []coordinator.Sibling { return c.siblings(s.state) }})
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetArgs(args)
	cmd.SetOut(log)
	cmd.SetErr(log)
	settings := nodeSettings()
	config.Bind(cmd, func(name string) (string, bool) {
		return os.Getenv(name), slices.ContainsFunc(settings, func(setting string) bool { return strings.HasPrefix(setting, name+"=") })
	})
	if err := cmd.ExecuteContext(ctx); err != nil {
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

// csvField quotes a value for a flag that takes a list, so that a comma in a path does not split it.
func csvField(value string) string { return `"` + strings.ReplaceAll(value, `"`, `""`) + `"` }
