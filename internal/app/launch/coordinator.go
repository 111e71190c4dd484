package launch

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/app/config"
	"github.com/lockstep-ml/lockstep/internal/app/daemon"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// The coordinator's data directory and its log are in the folder of the state.
const (
	coordinatorDir = "coordinator"
	coordinatorLog = "coordinator.log"
)

// coordinatorSettings are what the first rank decides for its coordinator.
type coordinatorSettings struct {
	state             string // see Config.openState
	listen, advertise string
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
		"--data-dir", filepath.Join(s.state, coordinatorDir), "--data-cache", c.DataCache,
		"--tls-ca", s.security.CA, "--tls-cert", s.security.Cert, "--tls-key", s.security.Key,
	}
	if os.Getenv(config.Env("data-roots")) == "" { // the user knows best which other folders the machines share
		args = append(args, "--data-roots", csvField(dataRoot))
	}
	if len(c.Hosts) > 0 {
		// Heartbeats share the connection of ssh with the data, behind which they can wait on a slow link.
		args = append(args, "--worker-ttl", "10s")
	}

	cmd := daemon.Coordinator(c.Kinds)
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

// dataRoot returns the folder whose files a job may name without uploading them. Workers read some files, such as
// initial weights, themselves, so this must be a folder that all ranks see: the one in which they have met. If there is
// none, the result is an empty folder, and all data are uploaded.
func (c Config) dataRoot(state string) (string, error) {
	if len(c.Hosts) == 0 && (c.Secret == "" || c.Task.OneMachine) {
		return c.Dir, nil
	}
	empty := filepath.Join(state, "data")
	return empty, os.MkdirAll(empty, 0o700)
}

// csvField quotes a value for a flag that takes a list, so that a comma in a path does not split it.
func csvField(value string) string { return `"` + strings.ReplaceAll(value, `"`, `""`) + `"` }
