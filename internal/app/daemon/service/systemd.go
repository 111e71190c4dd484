package service

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
)

const (
	// settleTime is how long a service must run to count as started.
	settleTime = 3 * time.Second
	// pollEvery is the interval in which systemd is asked for a state.
	pollEvery = 250 * time.Millisecond
	// managerPatience is how long a user's systemd may take to start.
	managerPatience = 15 * time.Second
)

func run(ctx context.Context, args ...string) (string, error) {
	var problem strings.Builder
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Stderr = &problem
	if os.Getenv("XDG_RUNTIME_DIR") == "" { // as after su
		cmd.Env = append(os.Environ(), "XDG_RUNTIME_DIR=/run/user/"+strconv.Itoa(os.Geteuid()))
	}
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(problem.String()))
	}
	return strings.TrimSpace(string(out)), err
}

// command returns a command of systemd, for the system or the user.
func (h host) command(program string, args ...string) []string {
	if h.system {
		return append([]string{program}, args...)
	}
	return append([]string{program, "--user"}, args...)
}

func (h host) systemctl(ctx context.Context, args ...string) (string, error) {
	return h.run(ctx, h.command("systemctl", args...)...)
}

// is reports whether a unit is "active" or "enabled".
func (h host) is(ctx context.Context, state, name string) bool {
	got, _ := h.systemctl(ctx, "is-"+state, name) // it fails for other states
	return got == state || got == "activating"
}

// journal returns the command that shows the service's log.
func (s *Service) journal() []string {
	if s.system {
		return []string{"journalctl", "-u", s.name}
	}
	return []string{"journalctl", "--user-unit", s.name}
}

// enroll creates the user of root's services, or lets the services of a user run while they are logged out.
func (s *Service) enroll(ctx context.Context) error {
	if s.system {
		_, err := s.run(ctx, "systemd-sysusers", "--inline", "u "+account+` - "lockstep coordinators and workers" /var/lib/lockstep`)
		return err
	}
	uid := strconv.Itoa(os.Geteuid())
	if lingers, _ := s.run(ctx, "loginctl", "show-user", uid, "--value", "--property=Linger"); lingers != "yes" { // it fails without a session
		if _, err := s.run(ctx, "loginctl", "enable-linger", uid); err != nil {
			return fmt.Errorf("%w\n  without lingering the service would stop when you log out: have root run `loginctl enable-linger %s`, and try again", err, uid)
		}
	}
	for began := time.Now(); ; {
		_, err := s.systemctl(ctx, "show", "--property=Version")
		if err == nil || time.Since(began) > managerPatience || ctxtime.Sleep(ctx, pollEvery) != nil {
			return err
		}
	}
}

// snapshot returns a function that gives the service its present files and state again.
func (s *Service) snapshot(ctx context.Context) (restore func() error) {
	active, enabled := s.is(ctx, "active", s.name), s.is(ctx, "enabled", s.name)
	files := map[string][]byte{}
	for _, path := range []string{s.unit, s.settings} {
		files[path], _ = os.ReadFile(path) // nil if there is none
	}
	return func() (err error) {
		_, _ = s.systemctl(ctx, "stop", s.name) // it may not exist
		if !enabled {
			_, _ = s.systemctl(ctx, "disable", s.name)
		}
		if s.formerOwner != "" {
			_, err = s.run(ctx, "chown", "-hR", s.formerOwner, s.dir()+"/")
		}
		for path, text := range files {
			if text == nil {
				_ = os.Remove(path) // it may not have been written
			} else {
				err = errors.Join(err, write(path, text))
			}
		}
		_, _ = s.systemctl(ctx, "daemon-reload") // start reports a systemd that fails
		if active && err == nil {
			if _, err = s.systemctl(ctx, "start", s.name); err == nil {
				fmt.Fprintf(s.out, "%s runs with its former settings\n", s.name)
			}
		}
		return err
	}
}

// start enables and starts the service, and runs ready. It gives up with the service's log if that stops meanwhile.
func (s *Service) start(ctx context.Context, ready func(context.Context) error) error {
	began := time.Now()
	for _, args := range [][]string{{"daemon-reload"}, {"enable", s.name}, {"start", s.name}} {
		if _, err := s.systemctl(ctx, args...); err != nil {
			return err
		}
	}
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- ready(waiting) }()
	for s.running(ctx) {
		select {
		case err := <-done:
			return err
		case <-time.After(pollEvery):
		}
	}
	cancel()
	<-done
	_ = ctxtime.Sleep(ctx, pollEvery)                                                                                               // for the journal to get the last lines
	log, _ := s.run(ctx, append(s.journal(), "--quiet", "--output=cat", "--lines=12", fmt.Sprintf("--since=@%d", began.Unix()))...) // the user may not read it
	return fmt.Errorf("%s does not start; from `%s`:\n  %s", s.name, strings.Join(s.journal(), " "), strings.ReplaceAll(log, "\n", "\n  "))
}

// running reports whether the service runs, and has not been restarted.
func (s *Service) running(ctx context.Context) bool {
	state, _ := s.systemctl(ctx, "show", "--property=SubState,NRestarts", s.name) // without an answer it does not
	return strings.Contains(state, "SubState=running") && (strings.Contains(state, "NRestarts=0") || !strings.Contains(state, "NRestarts="))
}

// Settle waits for as long as a service with wrong settings takes to fail.
func (*Service) Settle(ctx context.Context) error { return ctxtime.Sleep(ctx, settleTime) }
