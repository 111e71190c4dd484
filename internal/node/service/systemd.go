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
	// pollEvery is the interval between two queries of systemd's state.
	pollEvery = 250 * time.Millisecond
	// managerPatience is how long to wait for the user's systemd instance to start.
	managerPatience = 15 * time.Second
)

func run(ctx context.Context, args ...string) (string, error) {
	var problem strings.Builder
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Stderr = &problem
	if os.Getenv("XDG_RUNTIME_DIR") == "" { // `systemctl --user` needs this variable, which is unset after su, for example.
		cmd.Env = append(os.Environ(), "XDG_RUNTIME_DIR=/run/user/"+strconv.Itoa(os.Geteuid()))
	}
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(problem.String()))
	}
	return strings.TrimSpace(string(out)), err
}

// command returns the command line for a systemd tool, with --user added for a user service.
func (h host) command(program string, args ...string) []string {
	if h.system {
		return append([]string{program}, args...)
	}
	return append([]string{program, "--user"}, args...)
}

func (h host) systemctl(ctx context.Context, args ...string) (string, error) {
	return h.run(ctx, h.command("systemctl", args...)...)
}

// is reports whether a unit is in the given state, which is "active" or "enabled".
func (h host) is(ctx context.Context, state, name string) bool {
	// Ignore the error: systemctl exits with a failure status if the unit is in another state.
	got, _ := h.systemctl(ctx, "is-"+state, name)
	return got == state || got == "activating"
}

// journal returns the command that shows the service's log.
func (s *Service) journal() []string {
	if s.system {
		return []string{"journalctl", "-u", s.name}
	}
	return []string{"journalctl", "--user-unit", s.name}
}

// prepareAccount prepares the account that the service runs as. For a system service, it creates the lockstep user. For
// a user service, it enables lingering, so that the service keeps running after logout, and waits for the user's
// systemd instance.
func (s *Service) prepareAccount(ctx context.Context) error {
	if s.system {
		_, err := s.run(ctx, "systemd-sysusers", "--inline", "u "+account+` - "lockstep coordinators and workers" /var/lib/lockstep`)
		return err
	}
	uid := strconv.Itoa(os.Geteuid())
	// Ignore the error from show-user, which fails if the user has no session.
	if lingers, _ := s.run(ctx, "loginctl", "show-user", uid, "--value", "--property=Linger"); lingers != "yes" {
		if _, err := s.run(ctx, "loginctl", "enable-linger", uid); err != nil {
			return fmt.Errorf("%w\n  systemd would stop the service when you log out, because lingering is off for your user: have root run `loginctl enable-linger %s`, and try again", err, uid)
		}
	}
	for began := time.Now(); ; {
		_, err := s.systemctl(ctx, "show", "--property=Version")
		if err == nil || time.Since(began) > managerPatience || ctxtime.Sleep(ctx, pollEvery) != nil {
			return err
		}
	}
}

// snapshot records the service's current unit file, settings and state. The returned function restores them after a
// failed installation.
func (s *Service) snapshot(ctx context.Context) (restore func() error) {
	active, enabled := s.is(ctx, "active", s.name), s.is(ctx, "enabled", s.name)
	files := map[string][]byte{}
	for _, path := range []string{s.unit, s.settings} {
		files[path], _ = os.ReadFile(path) // Ignore the error: a nil entry records that the file did not exist.
	}
	return func() (err error) {
		_, _ = s.systemctl(ctx, "stop", s.name) // Ignore the error: the service may not exist.
		if !enabled {
			_, _ = s.systemctl(ctx, "disable", s.name)
		}
		if s.formerOwner != "" {
			_, err = s.run(ctx, "chown", "-hR", s.formerOwner, s.dir()+"/")
		}
		for path, text := range files {
			if text == nil {
				_ = os.Remove(path) // Ignore the error: the installation may have failed before it wrote the file.
			} else {
				err = errors.Join(err, write(path, text))
			}
		}
		// Ignore the error: if systemd is not working, starting the service reports that.
		_, _ = s.systemctl(ctx, "daemon-reload")
		if active && err == nil {
			if _, err = s.systemctl(ctx, "start", s.name); err == nil {
				fmt.Fprintf(s.out, "%s runs with its former settings\n", s.name)
			}
		}
		return err
	}
}

// start enables and starts the service, and then calls the given function to wait until the service is ready. If the
// service stops in the meantime, start returns an error that includes the end of the service's log.
func (s *Service) start(ctx context.Context, ready func(context.Context) error) error {
	began := time.Now()
	for _, args := range [][]string{{"daemon-reload"}, {"enable", s.name}, {"start", s.name}} {
		if _, err := s.systemctl(ctx, args...); err != nil {
			return err
		}
	}
	// Wait for readiness in the background while polling systemd, so that a service that crashes ends the wait.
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
	_ = ctxtime.Sleep(ctx, pollEvery) // Give the journal time to receive the service's last lines.
	// Ignore the error: the user may not be allowed to read the journal.
	log, _ := s.run(ctx, append(s.journal(), "--quiet", "--output=cat", "--lines=12", fmt.Sprintf("--since=@%d", began.Unix()))...)
	return fmt.Errorf("the service %s failed to start; `%s` shows:\n  %s", s.name, strings.Join(s.journal(), " "), strings.ReplaceAll(log, "\n", "\n  "))
}

// running reports whether the service is running and has not been restarted by systemd.
func (s *Service) running(ctx context.Context) bool {
	// Ignore the error: if systemd does not respond, the service counts as not running.
	state, _ := s.systemctl(ctx, "show", "--property=SubState,NRestarts", s.name)
	return strings.Contains(state, "SubState=running") && (strings.Contains(state, "NRestarts=0") || !strings.Contains(state, "NRestarts="))
}

// Settle sleeps long enough for a misconfigured service to fail. It is the readiness check for a service that has no
// better one.
func (*Service) Settle(ctx context.Context) error { return ctxtime.Sleep(ctx, settleTime) }
