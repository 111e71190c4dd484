// Package service installs `lockstep up` or a worker as a systemd service.
//
//	           root                        a user
//	unit       /etc/systemd/system         ~/.config/systemd/user
//	settings   /etc/lockstep               ~/.config/lockstep
//	data       /var/lib/lockstep           ~/.lockstep, as without the service
//	runs as    the user lockstep           that user, with lingering
//
// Root's worker is the service lockstep-worker of the Debian package. The flags of the command that installs a
// service go into its settings, so installing it again changes them.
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

	"github.com/lockstep-ml/lockstep/internal/app/config"
	"github.com/lockstep-ml/lockstep/internal/app/home"
	"github.com/lockstep-ml/lockstep/internal/app/usererr"
)

// Kind names the command that a service runs.
type Kind string

// The kinds are named after their commands.
const (
	Up     Kind = "up"
	Worker Kind = "worker"
)

// folder returns the name of the kind's data directory, and the flag that names another.
func (k Kind) folder() (name, flag string) {
	if k == Up {
		return home.Cluster, "dir"
	}
	return home.Worker, "data-dir"
}

// account is the user of root's services.
const account = "lockstep"

// flagName is the flag that installs a service.
const flagName = "service"

// AddFlag adds --service to a command.
func AddFlag(flags *pflag.FlagSet) {
	flags.Bool(flagName, false, "install and start a systemd service with these settings, which survives a reboot; only on the command line")
	config.Rename(flags.Lookup(flagName), "install-service") // for health it is a name
}

// Wanted reports whether the command line has --service. Elsewhere it would make the service install itself.
func Wanted(cmd *cobra.Command) bool {
	f := cmd.Flag(flagName)
	if o := config.OriginOf(f); o.Source != config.CommandLine && !o.Borrowed {
		_ = config.Refuse(f, "give --service on the command line", cmd.ErrOrStderr()) // only a warning
	}
	return config.OnCommandLine(cmd.Flags(), flagName) && f.Value.String() == "true"
}

// host is the machine on which a service is installed.
type host struct {
	root   string // "/" except in tests
	system bool   // the user is root
	home   home.Home
	// run runs a program, and returns its standard output.
	run func(ctx context.Context, args ...string) (string, error)
}

// Service is a service that may not be installed yet.
type Service struct {
	host
	kind           Kind
	name           string // without .service
	unit, settings string // paths
	formerOwner    string // of the data of root's service, as UID:GID

	flags  *pflag.FlagSet
	loaded map[string][]string // the values of the flags that the settings have set
	out    io.Writer
}

// Open returns the service of a command, and sets the flags that are still unset from the service's settings.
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

// noSystemd says how to do without.
func noSystemd(system string, kind Kind) error {
	manager := map[string]string{"darwin": "launchd", "windows": "the Task Scheduler"}[system]
	if manager == "" {
		manager = "your init system, your container's restart policy or cron's @reboot"
	}
	how := "`lockstep up --listen … --unattended`"
	if kind == Worker {
		how = "`lockstep join`, after you have joined once without --service"
	}
	return fmt.Errorf("--service needs systemd, which does not run here\n  have %s start %s; see \"Without systemd\" in docs/guides/operations.md", manager, how)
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
		if folder, _ := kind.folder(); filepath.Base(s.home.Find(folder)) != folder { // machines share this home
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

// Install stops the service, sets the flag of its data directory and calls prepare, which may set further flags. It
// then saves the flags, starts the service and calls ready. If the service fails first, it gets its former settings,
// and its data their former owner.
func (s *Service) Install(ctx context.Context, prepare func() error, ready func(context.Context) error) (err error) {
	if err := s.enroll(ctx); err != nil {
		return err
	}
	restore, started := s.snapshot(context.WithoutCancel(ctx)), false
	defer func() {
		if err != nil && (!started || ctx.Err() == nil) { // then Ctrl-C only ends the wait
			err = errors.Join(err, restore())
		}
	}()
	_, _ = s.systemctl(ctx, "stop", s.name) // it may not exist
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

// describe says how to operate the service.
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
