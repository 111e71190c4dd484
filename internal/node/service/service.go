// Package service installs `lockstep up` or a worker as a systemd service. Root installs a system service, and any
// other user installs a user service:
//
//	           system service              user service
//	unit       /etc/systemd/system         ~/.config/systemd/user
//	settings   /etc/lockstep               ~/.config/lockstep
//	data       /var/lib/lockstep           ~/.lockstep, as without the service
//	runs as    the user lockstep           that user, with lingering
//
// The system service for a worker is the same lockstep-worker service that the Debian package provides. The flags of
// the installing command are saved in the service's settings file, so installing a service again changes its settings.
package service

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockstep-ml/lockstep/internal/connection/home"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
)

// Kind is the lockstep subcommand that a service runs.
type Kind string

// A service runs either `lockstep up` or `lockstep worker`.
const (
	Up     Kind = "up"
	Worker Kind = "worker"
)

// folder returns the default name of the data directory for this kind of service, and the flag that overrides it.
func (k Kind) folder() (name, flag string) {
	if k == Up {
		return home.Cluster, "dir"
	}
	return home.Worker, "data-dir"
}

// account is the Unix user that system services run as.
const account = "lockstep"

// flagName is the flag that installs a service.
const flagName = "service"

// AddFlag adds --service to a command.
func AddFlag(flags *pflag.FlagSet) {
	flags.Bool(flagName, false, "install and start a systemd service with these settings, which survives a reboot; only on the command line")
	// Use a different name for this setting in the environment and in configuration files, because the health command
	// has a --service flag that takes a name.
	config.Rename(flags.Lookup(flagName), "install-service")
}

// Wanted reports whether --service was given on the command line. The setting is ignored in the environment and in
// configuration files, where it would make the service reinstall itself.
func Wanted(cmd *cobra.Command) bool {
	f := cmd.Flag(flagName)
	if o := config.OriginOf(f); o.Source != config.CommandLine && !o.Borrowed {
		// Refuse only prints a warning here, so there is no error to handle.
		_ = config.Refuse(f, "give --service on the command line", cmd.ErrOrStderr())
	}
	return config.OnCommandLine(cmd.Flags(), flagName) && f.Value.String() == "true"
}

// host is the machine on which a service is installed.
type host struct {
	root   string // root is the root directory of the file system. It is "/" except in tests.
	system bool   // system is true if root runs the command, and so installs a system service.
	home   home.Home
	// run runs a program, and returns its standard output.
	run func(ctx context.Context, args ...string) (string, error)
}

// Service is a systemd service for lockstep, which may not be installed yet.
type Service struct {
	host
	kind           Kind
	name           string // name is the unit's name without the suffix ".service".
	unit, settings string // unit and settings are the paths of the unit file and the settings file.
	formerOwner    string // formerOwner is the UID:GID that owned a system service's data directory before the installation.

	flags  *pflag.FlagSet
	loaded map[string][]string // loaded holds the flag values that were read from the settings file, by flag name.
	out    io.Writer
}

// Open returns the service of the given kind. It also loads the service's existing settings file into the command's
// flags, except for flags that are already set.
func Open(cmd *cobra.Command, kind Kind) (*Service, error) {
	if _, err := os.Stat("/run/systemd/system"); err != nil {
		return nil, usererr.Usage(noSystemd(runtime.GOOS, kind))
	}
	h, err := home.Open()
	if err != nil {
		return nil, err
	}
	return open(cmd, kind, host{root: "/", system: os.Geteuid() == 0, home: h, run: run})
}

// noSystemd returns the error for a machine without systemd, with advice on other ways to start lockstep at boot.
func noSystemd(system string, kind Kind) error {
	manager := map[string]string{"darwin": "launchd", "windows": "the Task Scheduler"}[system]
	if manager == "" {
		manager = "your init system, your container's restart policy or cron's @reboot"
	}
	how := "`lockstep up --listen … --unattended`"
	if kind == Worker {
		how = "`lockstep join`, after you have joined once without --service"
	}
	return fmt.Errorf("--service needs systemd, which is not running on this machine\n"+
		"  instead, use %s to start %s; see \"Without systemd\" in docs/clusters/standing-cluster.md", manager, how)
}

func open(cmd *cobra.Command, kind Kind, h host) (*Service, error) {
	s := &Service{host: h, kind: kind, flags: cmd.Flags(), loaded: map[string][]string{}, out: cmd.OutOrStdout()}
	if kind == Worker && s.flags.Changed("id") {
		s.home.WorkerName = cmd.Flag("id").Value.String()
	}
	base, units, settings := string(kind), s.path("etc/systemd/system"), s.path("etc/lockstep")
	if !s.system {
		dir, err := os.UserConfigDir()
		if err != nil {
			return nil, err
		}
		units, settings = filepath.Join(dir, "systemd", "user"), filepath.Join(dir, "lockstep")
		if folder, _ := kind.folder(); filepath.Base(s.home.Find(folder)) != folder {
			// Several machines share this home directory, so add the machine's name to the service's name.
			base += "-" + s.home.Suffix()
		}
	}
	s.name, s.settings = "lockstep-"+base, filepath.Join(settings, base+".yaml")
	s.unit = filepath.Join(units, s.name+".service")
	text, err := os.ReadFile(s.settings)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if err := config.ApplyFile(cmd, s.settings, text); err != nil {
		return nil, usererr.Usage(err)
	}
	// Remember which flags came from the settings file, to tell them apart from the flags of this invocation.
	s.flags.VisitAll(func(f *pflag.Flag) {
		if strings.HasPrefix(config.OriginOf(f).Name, s.settings+":") {
			s.loaded[f.Name] = config.Values(f)
		}
	})
	return s, nil
}

func (h host) path(name string) string { return filepath.Join(h.root, name) }

// value returns the value of a flag, or "" if it is not set.
func (s *Service) value(name string) string {
	if !s.flags.Changed(name) {
		return ""
	}
	return s.flags.Lookup(name).Value.String()
}

// dir returns the data directory.
func (s *Service) dir() string {
	_, flag := s.kind.folder()
	return s.value(flag)
}

// Install installs the service and starts it.
//
// It stops the service if it is running, chooses the data directory, and calls the prepare callback, which may set
// further flags. It then saves the flags to the settings file, starts the service, and calls the ready callback to wait
// until the service is up. If any step fails, Install restores the previous settings and the previous owner of the data
// directory.
func (s *Service) Install(ctx context.Context, prepare func() error, ready func(context.Context) error) (err error) {
	if err := s.prepareAccount(ctx); err != nil {
		return err
	}
	restore, started := s.snapshot(context.WithoutCancel(ctx)), false
	defer func() {
		// Roll back on failure. Once the service is being started, however, Ctrl-C only stops the waiting and leaves
		// the service installed.
		if err != nil && (!started || ctx.Err() == nil) {
			err = errors.Join(err, restore())
		}
	}()
	_, _ = s.systemctl(ctx, "stop", s.name) // Ignore the error: the service may not exist yet.
	if err := s.chooseDir(ctx); err != nil {
		return err
	}
	if err := s.inspectDir(ctx); err != nil {
		return err
	}
	if err := errors.Join(prepare(), s.placeFiles(ctx)); err != nil {
		return err
	}
	if err := errors.Join(s.own(ctx, s.dir()), s.writeSettings(), s.writeUnit()); err != nil {
		return err
	}
	started = true
	if err := s.start(ctx, ready); err != nil {
		return err
	}
	s.describe()
	return nil
}

// describe prints where the service's data and logs are, and how to reconfigure or remove it.
func (s *Service) describe() {
	control, logs := strings.Join(s.command("systemctl"), " "), strings.Join(s.journal(), " ")
	if s.kind == Up {
		logs += ", and " + filepath.Join(s.dir(), "logs")
	}
	remove := control + " disable --now " + s.name
	if _, err := os.Stat(s.unit); err == nil {
		remove += " && rm " + quoteIfNeeded(s.unit)
	}
	fmt.Fprintf(s.out, "\nThe service %s runs, also after a reboot.\n  data      %s\n  logs      %s\n"+
		"  settings  repeat this command with other flags, or edit %s and run %s restart %[1]s\n  remove    %[6]s\n",
		s.name, s.dir(), logs, s.settings, control, remove)
}

func quoteIfNeeded(path string) string {
	if strings.ContainsAny(path, " \t'\"") {
		return strconv.Quote(path)
	}
	return path
}
