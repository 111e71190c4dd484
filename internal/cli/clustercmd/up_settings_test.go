package clustercmd

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockstep-ml/lockstep/internal/node/daemon"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// checkedUp reads and checks the settings of up. It returns the warnings.
func checkedUp(t *testing.T, args, file string, env map[string]string) (*upCommand, string, error) {
	t.Helper()
	u, path, warnings := &upCommand{}, filepath.Join(t.TempDir(), "up.yaml"), &strings.Builder{}
	if err := os.WriteFile(path, []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := &cobra.Command{SilenceErrors: true, SilenceUsage: true, RunE: func(*cobra.Command, []string) error { return u.settings.check(u.listens(), warnings) }}
	u.addFlags(cmd)
	config.Bind(cmd, func(name string) (string, bool) { value, ok := env[name]; return value, ok })
	cmd.SetArgs(append(strings.Fields(args), "--config", path))
	err := cmd.Execute()
	return u, warnings.String(), err
}

func TestSettingsReachTheirProcesses(t *testing.T) {
	u, warnings, err := checkedUp(t, "--worker-ttl 30s --metrics-listen :9100 --id gpu --data-cache /cache --workers 4 --cache-size 10", "up-listen: 0.0.0.0\ndata-roots: [/a, '/b,c']\nworker-ttl: 9s",
		map[string]string{"LOCKSTEP_KEEP_FOR": "365d", "LOCKSTEP_STEP_TIMEOUT": "5m"})
	if err != nil || warnings != "" || !u.listens() {
		t.Fatal(err, warnings)
	}
	both := map[string]string{"data-roots": `[/a,"/b,c"]`, "data-cache": "/cache"}
	for process, c := range map[string]struct {
		daemon *cobra.Command
		want   map[string]string
	}{
		"c1": {daemon.Coordinator(nn.Kinds{}), map[string]string{"worker-ttl": "30s", "keep-for": "365d", "id": "c1"}},
		"w3": {daemon.Worker(nn.Kinds{}), map[string]string{"step-timeout": "5m0s", "metrics-listen": ":9102", "id": "gpu", "cache-size": "2.5"}},
	} {
		if err := c.daemon.ParseFlags(u.settings.args(process)); err != nil {
			t.Fatal(err)
		}
		for _, wanted := range []map[string]string{both, c.want} {
			for name, want := range wanted {
				if got := c.daemon.Flag(name).Value.String(); got != want {
					t.Errorf("%s has --%s %s, want %s", process, name, got, want)
				}
			}
		}
	}
}

func TestUpAndJoinHaveEveryFlagOfTheDaemons(t *testing.T) {
	u, _, _ := checkedUp(t, "", "", nil)
	translated := []string{"listen", "advertise", "join", "authority", "token", "id", "threads", "coordinators"}
	check := func(passed *pflag.FlagSet) func(*pflag.Flag) {
		return func(f *pflag.Flag) {
			if u.settings.flags.Lookup(f.Name) == nil || passed.Lookup(f.Name) == nil && !slices.Contains(translated, f.Name) {
				t.Errorf("up does not pass on --%s", f.Name)
			}
		}
	}
	daemon.Coordinator(nn.Kinds{}).Flags().VisitAll(check(u.settings.coordinator))
	daemon.Worker(nn.Kinds{}).Flags().VisitAll(check(u.settings.worker))
	join := daemon.Join(nn.Kinds{})
	daemon.Worker(nn.Kinds{}).Flags().VisitAll(func(f *pflag.Flag) {
		if join.Flag(f.Name) == nil {
			t.Errorf("join lacks --%s", f.Name)
		}
	})
}

func TestSettingsThatCannotApplyAreNamed(t *testing.T) {
	for _, c := range []struct {
		args, file, variable string
		refused, warned      string
	}{
		{args: "--listen :1 --data-dir d", refused: "--data-dir does not apply"},
		{args: "--listen :1 --insecure", refused: "--insecure does not apply"},
		{args: "--join h:1", refused: "--join does not apply: it needs --listen"},
		{args: "--listen :1", file: "\npeers: {c1: 'h:1'}", warned: "up.yaml:2:1: peers does not apply"},
		{args: "--listen :1", file: "data-dir: d\ninsecure: true", warned: "data-dir does not apply"},
		{args: "--continue-job j", refused: "`lockstep train`"},
		{args: "--listen :1", file: "tls-ca: ca.pem", warned: "tls-ca does not apply"},
		{args: "--listen :1", variable: "LOCKSTEP_DATA_DIR", warned: "LOCKSTEP_DATA_DIR does not apply"},
		{args: "--listen :1", variable: "LOCKSTEP_JOIN", warned: "`lockstep up` reads join-address"},
		{args: "--listen :1", variable: "LOCKSTEP_ADVERTISE", warned: "LOCKSTEP_UP_ADVERTISE"},
		{file: "listen: 0.0.0.0:7400", warned: "`lockstep up` reads up-listen"},
	} {
		u, warnings, err := checkedUp(t, c.args, c.file, map[string]string{c.variable: "true"})
		if c.refused != "" {
			if err == nil || !strings.Contains(err.Error(), c.refused) {
				t.Errorf("%+v: %v", c, err)
			}
			continue
		}
		passed := slices.Concat(u.settings.args("c1"), u.settings.args("w1"))
		if err != nil || !strings.Contains(warnings, c.warned) || len(passed) > 0 || u.join != "" || u.advertise != "" || u.listens() != (c.args != "") {
			t.Errorf("%+v: %v, warns %q, passes %q", c, err, warnings, passed)
		}
	}
}
