//go:build linux

package service

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/connection/home"
	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
)

// fakeHost is a machine in a directory. It records commands instead of running them.
type fakeHost struct {
	host
	t       *testing.T
	ran     []string
	answers map[string]string // by a part of the command
	// interrupted means that Ctrl-C is pressed before the service starts.
	interrupted bool
}

func newHost(t *testing.T, system bool) *fakeHost {
	root := t.TempDir()
	user := filepath.Join(root, "home", "an na%h")
	t.Setenv("XDG_CONFIG_HOME", filepath.Join(user, ".config"))
	t.Setenv("SUDO_USER", "")
	h := &fakeHost{t: t, answers: map[string]string{"SubState": "SubState=running\nNRestarts=0"}}
	h.host = host{root: root, system: system, home: home.Home{Dir: filepath.Join(user, ".lockstep"), Machine: "lab1"}, run: func(ctx context.Context, args ...string) (string, error) {
		if err := ctx.Err(); err != nil {
			return "", err
		}
		line := strings.Join(args, " ")
		h.ran = append(h.ran, line)
		for part, answer := range h.answers {
			if strings.Contains(line, part) {
				return answer, nil
			}
		}
		return "", nil
	}}
	return h
}

func (h *fakeHost) install(kind Kind, args ...string) (s *Service, err error) {
	cmd := &cobra.Command{SilenceErrors: true, SilenceUsage: true, RunE: func(cmd *cobra.Command, _ []string) error {
		if s, err = open(cmd, kind, h.host); err != nil {
			return err
		}
		ctx, cancel := context.WithCancel(cmd.Context())
		defer cancel()
		return s.Install(ctx, func() error {
			if h.interrupted {
				cancel()
			}
			return ctx.Err()
		}, func(context.Context) error { return nil })
	}}
	for _, name := range []string{"dir", "data-dir", "data-cache", "page-token", "audit", "token", "keep-for", "threads", "stop-timeout"} {
		cmd.Flags().String(name, "", "")
	}
	AddFlag(cmd.Flags())
	config.Bind(cmd, func(string) (string, bool) { return "", false })
	cmd.SetOut(io.Discard)
	cmd.SetArgs(append(args, "--service"))
	err = cmd.Execute()
	return s, err
}

func (h *fakeHost) mustInstall(kind Kind, args ...string) *Service {
	h.t.Helper()
	s, err := h.install(kind, args...)
	if err != nil {
		h.t.Fatal(err)
	}
	return s
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func put(t *testing.T, path, text string) {
	t.Helper()
	if err := write(path, []byte(text)); err != nil {
		t.Fatal(err)
	}
}

func TestSystemdAcceptsTheInstalledUnits(t *testing.T) {
	tier.Program(t, "systemd-analyze", "Debian: systemd")
	for _, system := range []bool{true, false} {
		h := newHost(t, system)
		up := h.mustInstall(Up, "--data-cache", h.path("big disk/100%"), "--stop-timeout", "10m")
		worker := h.mustInstall(Worker)
		args := h.command("systemd-analyze", "verify", "--man=no", up.unit, worker.unit)
		verify := exec.Command(args[0], args[1:]...)
		verify.Env = append(os.Environ(), "XDG_RUNTIME_DIR="+t.TempDir())
		// It only warns about lines that it ignores.
		if out, err := verify.CombinedOutput(); err != nil || strings.Contains(string(out), "lockstep-") {
			t.Errorf("%v: %s\n%s", err, out, read(t, up.unit))
		}
		if unit := read(t, up.unit); !strings.Contains(unit, "\nTimeoutStopSec=750\n") || system != strings.Contains(unit, `big disk/100%%"`) {
			t.Error(unit)
		}
		lingers := slices.ContainsFunc(h.ran, func(line string) bool { return strings.HasPrefix(line, "loginctl enable-linger") })
		if lingers == system || !slices.Contains(h.ran, strings.Join(h.command("systemctl", "enable", "lockstep-up"), " ")) {
			t.Errorf("ran %q", h.ran)
		}
	}
}

func TestRootsWorkerIsThatOfThePackage(t *testing.T) {
	debian := filepath.Join("..", "..", "..", "deploy", "debian")
	got, err := unit{System: true, Program: "/usr/bin/lockstep", Settings: "/etc/lockstep/worker.yaml", StopSeconds: int(HandOver.Seconds())}.text()
	if err != nil || string(got) != read(t, filepath.Join(debian, "lockstep-worker.service")) {
		t.Errorf("%v\n%s", err, got)
	}
	h, packaged := newHost(t, true), read(t, filepath.Join(debian, "worker.yaml"))
	put(t, h.path("etc/lockstep/worker.yaml"), strings.ReplaceAll(packaged, "data-dir: /", "data-dir: "+h.root+"/")+"token: old\n")
	s := h.mustInstall(Worker, "--token", "secret", "--threads", "3")
	if got := read(t, s.settings); strings.ReplaceAll(got, h.root, "") != packaged+"threads: \"3\"\n" {
		t.Error(got)
	}
}

func TestSettingsPersistUnlessTheServiceFails(t *testing.T) {
	h := newHost(t, false)
	h.mustInstall(Up, "--keep-for", "30d", "--threads", "2")
	s := h.mustInstall(Up, "--threads", "4")
	before := read(t, s.settings)
	if !strings.Contains(before, "\nkeep-for: \"30d\"\nthreads: \"4\"\n") || strings.Contains(before, "service:") {
		t.Error(before)
	}
	h.ran, h.answers = nil, map[string]string{"is-active": "active", "is-enabled": "enabled", "SubState": "SubState=auto-restart\nNRestarts=0", "journalctl": "too many threads"}
	if _, err := h.install(Up, "--threads", "999"); err == nil || !strings.Contains(err.Error(), "too many threads") {
		t.Error(err)
	}
	if read(t, s.settings) != before || h.ran[len(h.ran)-1] != "systemctl --user start lockstep-up" {
		t.Errorf("ran %q with\n%s", h.ran, read(t, s.settings))
	}
	if s, err := h.install(Worker); err == nil || exists(s.unit) || exists(s.settings) {
		t.Errorf("a service that never ran is left: %v", err)
	}
}

func TestRootsServiceTakesOverTheCluster(t *testing.T) {
	h := newHost(t, true)
	old, usual := filepath.Join(h.home.Dir, "cluster"), h.path("var/lib/lockstep/cluster")
	put(t, filepath.Join(old, "c1", "raft.db"), "jobs")
	h.answers["is-enabled lockstep-coordinator"] = "enabled"
	if _, err := h.install(Up); err == nil || !strings.Contains(err.Error(), "already has a cluster") {
		t.Error(err)
	}
	delete(h.answers, "is-enabled lockstep-coordinator")
	for range 2 {
		s := h.mustInstall(Up)
		if s.dir() != usual || read(t, filepath.Join(usual, "c1", "raft.db")) != "jobs" || read(t, filepath.Join(old, "c1", "raft.db")) != "jobs" {
			t.Error(s.dir())
		}
	}
	if !slices.Contains(h.ran, "chown -hR lockstep: "+usual+"/") {
		t.Errorf("ran %q", h.ran)
	}
	h.ran = nil
	if _, err := h.install(Up, "--dir", h.path("home")); err == nil || slices.ContainsFunc(h.ran, func(line string) bool { return strings.HasPrefix(line, "chown") }) {
		t.Errorf("a directory with other files: %v, ran %q", err, h.ran)
	}
}

func TestMachinesWithOneHomeHaveTheirOwnServices(t *testing.T) {
	h := newHost(t, false)
	first := h.mustInstall(Worker, "--token", "t")
	h.home.Machine = "lab2"
	second := h.mustInstall(Worker, "--token", "t")
	if first.unit == second.unit || first.settings == second.settings || first.dir() == second.dir() || read(t, first.unit) == read(t, second.unit) {
		t.Errorf("%s and %s:\n%s", first.dir(), second.dir(), read(t, second.unit))
	}
}

func TestWithoutLingeringNothingIsInstalled(t *testing.T) {
	h := newHost(t, false)
	h.run = func(context.Context, ...string) (string, error) { return "", errors.New("access denied") }
	if s, err := h.install(Up); err == nil || !strings.Contains(err.Error(), "have root run `loginctl enable-linger") || exists(s.unit) {
		t.Error(err)
	}
}

func TestOtherSystemsAreToldHow(t *testing.T) {
	_, section, _ := strings.Cut(noSystemd("darwin", Up).Error(), `"`)
	section, _, _ = strings.Cut(section, `"`)
	if !strings.Contains(read(t, filepath.Join("..", "..", "..", "docs", "clusters", "standing-cluster.md")), "# "+section+"\n") {
		t.Errorf("docs/clusters/standing-cluster.md has no section %q", section)
	}
}

func TestClusterMovesToAnotherFileSystem(t *testing.T) {
	h := newHost(t, true)
	other, err := os.MkdirTemp("/dev/shm", "")
	if err != nil {
		t.Skip(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(other) })
	h.home.Dir = other
	old, usual := filepath.Join(other, "cluster"), h.path("var/lib/lockstep/cluster")
	put(t, filepath.Join(old, "c1", "raft.db"), "jobs")
	if os.Link(filepath.Join(old, "c1", "raft.db"), h.path("probe")) == nil {
		t.Skip("needs two file systems")
	}
	fake, full := h.run, true
	h.run = func(ctx context.Context, args ...string) (string, error) {
		switch {
		case args[0] == "cp" && !filelock.Held(filepath.Join(old, "lock")):
			t.Error("a cluster could start while it is copied")
		case args[0] == "sync" && full:
			return "", errors.New("no space left")
		case args[0] == "cp":
			return run(ctx, args...)
		}
		return fake(ctx, args...)
	}
	if _, err := h.install(Up); err == nil || exists(usual) || exists(usual+".partial") || read(t, filepath.Join(old, "c1", "raft.db")) != "jobs" {
		t.Fatalf("on a full disk: %v", err)
	}
	full = false
	put(t, filepath.Join(usual+".partial", "c1", "stale"), "from an interrupted copy")
	h.mustInstall(Up)
	left, _ := os.ReadDir(other)
	if target, _ := os.Readlink(old); target != usual || len(left) != 1 || read(t, filepath.Join(usual, "c1", "raft.db")) != "jobs" || exists(filepath.Join(usual, "c1", "stale")) {
		t.Errorf("the home has %v, with a link to %q", left, target)
	}
}

func TestLinkedClusterIsNotReplacedByANewOne(t *testing.T) {
	h := newHost(t, true)
	disk := h.path("disk/cluster")
	put(t, filepath.Join(disk, "c1", "raft.db"), "jobs")
	if err := errors.Join(os.MkdirAll(h.home.Dir, 0o700), os.Symlink(disk, filepath.Join(h.home.Dir, "cluster"))); err != nil {
		t.Fatal(err)
	}
	if _, err := h.install(Up); err == nil || !strings.Contains(err.Error(), "link to "+disk) {
		t.Error(err)
	}
	h.mustInstall(Up, "--dir", disk)
}

// Release 0.4 did not record the machine of a folder.
func TestWorkerOfAnotherMachineIsNotTakenOver(t *testing.T) {
	h := newHost(t, true)
	record := filepath.Join(h.home.Dir, "worker", "identity", "cluster.json")
	put(t, record, `{"coordinators": ["h:1"], "name": "lab2", "role": "worker"}`)
	if s := h.mustInstall(Worker, "--token", "t"); hasData(s.dir()) || !exists(record) {
		t.Error("lab1 has the identity of lab2")
	}
}

func TestDataGoBackToTheirOwnerIfTheServiceFails(t *testing.T) {
	h := newHost(t, true)
	dir := h.path("home/anna/cluster")
	put(t, filepath.Join(dir, "c1", "raft.db"), "jobs")
	h.answers = map[string]string{"stat --": "1000:100", "SubState": "SubState=auto-restart"}
	_, err := h.install(Up, "--dir", dir)
	if given, returned := slices.Index(h.ran, "chown -hR lockstep: "+dir+"/"), slices.Index(h.ran, "chown -hR 1000:100 "+dir+"/"); err == nil || given < 0 || returned < given {
		t.Errorf("%v, ran %q", err, h.ran)
	}
}

func TestInterruptedChangeLeavesTheServiceRunning(t *testing.T) {
	h := newHost(t, true)
	h.mustInstall(Up)
	h.answers["is-active"], h.interrupted = "active", true
	if _, err := h.install(Up, "--threads", "2"); err == nil || h.ran[len(h.ran)-1] != "systemctl start lockstep-up" {
		t.Errorf("%v, ran %q", err, h.ran)
	}
}

func TestRootWritesThroughNoLinkInTheData(t *testing.T) {
	for _, name := range []string{"lock", "member.json.partial", "identity"} {
		h := newHost(t, true)
		if err := os.Symlink(h.path("other"), filepath.Join(h.mustInstall(Up).dir(), name)); err != nil {
			t.Fatal(err)
		}
		if _, err := h.install(Up); err == nil || !strings.Contains(err.Error(), name+" is a symbolic link") {
			t.Error(name, err)
		}
	}
}
