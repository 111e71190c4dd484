package e2e

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// These tests start the ranks of `lockstep run` with the variables of a launcher. .ci/run all has the real launchers.

// launchJob saves no checkpoint by itself, so it can continue only from a state that its workers have handed over.
var launchJob = []string{"job.yaml", "--set", "workers.prefer=3", "--set", "checkpoint.every=100000", "--set", "epochs=40"}

// site is a desk whose commands are ranks.
type site struct {
	desk
	env []string
}

func newSite(t *testing.T) *site {
	d := deskIn(t, t.TempDir())
	s := &site{d, []string{"PATH=" + bin + ":" + os.Getenv("PATH"), "LAUNCH_TEST=" + d.dir}}
	t.Cleanup(func() { s.signalAll(syscall.SIGKILL) })
	return s
}

// startRank starts lockstep without a terminal, as a launcher does.
func (s *site) startRank(env []string, args ...string) command {
	return s.startWith(func(c *exec.Cmd) {
		c.Env, c.SysProcAttr = slices.Concat(c.Env, s.env, env), &syscall.SysProcAttr{Setsid: true}
	}, args...)
}

// launch starts lockstep once for each rank, with the variables of torchrun.
func (s *site) launch(ranks int, args ...string) (tasks []command) {
	for rank := range ranks {
		env := strings.Fields(fmt.Sprintf("RANK=%d LOCAL_RANK=%[1]d WORLD_SIZE=%d LOCAL_WORLD_SIZE=%[2]d", rank, ranks))
		tasks = append(tasks, s.startRank(env, args...))
	}
	return tasks
}

// processes returns all processes that the ranks have started, however indirectly.
func (s *site) processes() (pids []int) {
	files, _ := filepath.Glob("/proc/[0-9]*/environ") // the pattern is well formed
	for _, file := range files {
		if environ, _ := os.ReadFile(file); strings.Contains(string(environ), "LAUNCH_TEST="+s.dir+"\x00") {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(file)))
			pids = append(pids, pid)
		}
	}
	return pids
}

func (s *site) signalAll(signal syscall.Signal) {
	for _, pid := range s.processes() {
		_ = syscall.Kill(pid, signal) // it may have ended
	}
}

func (s *site) awaitNoProcess() {
	s.t.Helper()
	(&cluster{t: s.t}).until("the end of all processes", func() bool { return len(s.processes()) == 0 })
}

// awaitClean waits until no process is left, and checks that the launches have removed their files.
func (s *site) awaitClean() {
	s.t.Helper()
	s.awaitNoProcess()
	if left := append(s.glob(".lockstep-run-*"), s.glob("tmp/lockstep-run-*")...); len(left) > 0 {
		s.t.Errorf("left behind: %v", left)
	}
}

// prints waits until the output of the command matches a pattern.
func (c command) prints(pattern string) command {
	c.t.Helper()
	re := regexp.MustCompile(pattern)
	(&cluster{t: c.t}).until(pattern+" in "+c.log, func() bool { return re.MatchString(readFile(c.t, c.log)) })
	return c
}

// allEnd checks the exit codes of all ranks and the output of the first.
func allEnd(tasks []command, code int, patterns ...string) string {
	tasks[0].t.Helper()
	out := tasks[0].ends(code, patterns...)
	for _, task := range tasks[1:] {
		task.ends(code, "!sha256")
	}
	return out
}

// trainAndLog is a command for `lockstep run` that trains launchJob, and then prints the events of the job.
func trainAndLog() []string {
	return []string{"sh", "-c", `lockstep train "$@" --out got && lockstep logs rows-1`, "sh"}
}

// laterStart matches the event of a job that has continued from a later step than 0.
const laterStart = `continues from .*checkpoint at (the end of )?epoch`

func TestLaunchSurvivesAndContinues(t *testing.T) {
	tier.From(t, tier.CI)
	s := newSite(t)
	s.start(slices.Concat([]string{"train", "--out", "want"}, launchJob)...).ends(0)
	line := slices.Concat([]string{"run", "--"}, trainAndLog(), launchJob)

	// A scheduler signals every process at once.
	tasks := s.launch(3, line...)
	tasks[0].prints(`on 3 workers(?s:.*)epoch +1/`)
	invitation := readFile(t, s.glob(".lockstep-run-*.invitation")[0])
	secret := regexp.MustCompile(`"Secret":"(\w+)"`).FindStringSubmatch(invitation)[1]
	for _, pid := range s.processes() {
		if arguments, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)); strings.Contains(string(arguments), secret) {
			t.Errorf("the secret is in the arguments %q", arguments)
		}
	}
	s.signalAll(syscall.SIGTERM)
	tasks[0].ends(143, "the same command continues", "!"+secret)
	allEnd(tasks[1:], 130)
	s.awaitNoProcess()

	// The next launch loses a machine.
	tasks = s.launch(3, line...)
	tasks[0].prints(`attached to rows-1(?s:.*)on 3 workers`)
	tasks[2].children("worker", syscall.SIGKILL).signal(syscall.SIGKILL).ends(-1)
	allEnd(tasks[:2], 0, "on 2 workers", laterStart, "!stays free")
	s.same("want", "got")

	s.launch(1, "run", "true")[0].ends(0) // removes the caches of the killed rank
	s.awaitClean()
}

func TestLaunchPassesOnExitCodes(t *testing.T) {
	tier.From(t, tier.CI)
	s := newSite(t)
	allEnd(s.launch(2, "run", "--", "sh", "-c", `sleep 1000 & echo "ranks: $RANK$LOCAL_RANK$WORLD_SIZE."; exit 7`), 7, `ranks: \.`, "!keeps the state")
	allEnd(s.launch(2, "run", "--", "no-such-program"), 1, "no-such-program")
	s.launch(1, "run", "--hosts", "a", "b", "--", "true")[0].ends(2, "a comma-separated list")
	s.launch(1, "run", "job.yaml")[0].ends(2, "name its interpreter")
	s.launch(1, "run")[0].ends(2, "the command to run is missing")
	s.awaitClean()
}

func TestEveryCommandUsesTheLaunch(t *testing.T) {
	tier.From(t, tier.All)
	s := newSite(t)
	s.write("search.yaml", "search: {trials: 2, method: random, fields: {optimizer.adam.lr: [0.01, 0.001]}}\n")
	s.write("script.sh", `set -e
lockstep train rows.csv --target y --set epochs=2 --machines all --out planned
lockstep train job.yaml --set epochs=8 --set workers.max=1 --workers 2 --out want
lockstep cv job.yaml --set epochs=1 --folds 2
lockstep tune job.yaml --set epochs=1 --search search.yaml
lockstep submit job.yaml --set epochs=8 --set workers.min=4
`)

	// The state is elsewhere, so the coordinator may not read the data in place.
	out := allEnd(s.launch(2, "run", "--state-dir", "tmp", "sh", "script.sh"), 0,
		"may use 2 workers", `trains on only 1 of the 2 workers\n.*workers.max is 1`, "--workers has no effect", "!training locally")

	// Seven jobs precede the last one, whose model is the only one that no command has saved.
	saved := regexp.MustCompile(`the model of (\S+) is in (\S+)`).FindAllStringSubmatch(out, -1)
	if len(saved) != 1 || saved[0][1] != "rows-8" {
		t.Fatalf("saved %q\n%s", saved, out)
	}
	s.same("want", saved[0][2])
	s.awaitClean()
}

// The same line may train different jobs, as in a sweep whose script reads a variable.
func TestLaunchLosesNoWork(t *testing.T) {
	tier.From(t, tier.All)
	s := newSite(t)
	sweep := func(epochs string) command {
		return s.startRank([]string{"EPOCHS=" + epochs}, "run", "sh", "-c", "exec lockstep train job.yaml --set epochs=$EPOCHS")
	}
	sweep("100000").prints("epoch +1/").signal(syscall.SIGTERM).ends(130)
	sweep("1").ends(0, "keeps a checkpoint or a finished model", "!keeps the state")
	sweep("100000").prints("attached to rows-1").signal(syscall.SIGTERM).ends(130)

	// A job that diverges does not cost the model of the next one.
	failing := "lockstep submit job.yaml --set 'optimizer={sgd: {lr: 1e30}}' --set epochs=2 && lockstep submit job.yaml --set epochs=2"
	launch := s.startRank(nil, "run", "sh", "-c", failing)
	_ = launch.Wait() // its exit code depends on whether the job has failed before the command ended
	launch.prints("the model of rows-2 is in").prints("rows-1 (has )?failed")
}

func TestLaunchEndsIfItsJobCanNeverRun(t *testing.T) {
	tier.From(t, tier.All)
	s := newSite(t)
	tasks := s.launch(2, "run", "--wait", "10s", "lockstep", "train", "job.yaml", "--set", "arithmetic=fast", "--set", "workers.min=2", "--set", "epochs=100000")
	tasks[0].prints("on 2 workers")
	tasks[1].signal(syscall.SIGTERM).ends(130)
	tasks[0].ends(1, `rows-1 has been unable to run for 10s \(waiting for workers`, "keeps the state")
}

// Kubernetes restarts the first rank alone, and its pods may share no folder.
func TestLaunchWithAddressAndSecret(t *testing.T) {
	tier.From(t, tier.All)
	s := newSite(t)
	s.start(slices.Concat([]string{"train", "--out", "want"}, launchJob)...).ends(0)
	address := consecutiveFreePorts(t, 5)
	pod := func(index int, secret string, wait string) command {
		env := []string{fmt.Sprint("JOB_COMPLETION_INDEX=", index), "LOCKSTEP_SECRET=" + secret}
		flags := []string{"run", "--ranks", "3", "--address", address, "--wait", wait, "--state-dir", fmt.Sprint("pod", index), "--"}
		return s.startRank(env, slices.Concat(flags, trainAndLog(), launchJob)...)
	}
	const secret = "the secret of this launch"

	pods := []command{pod(0, secret, "4m"), pod(1, secret, "4m")}
	pod(2, "the guess of another user", "3s").ends(1, "could not connect to rank 0")
	pods = append(pods, pod(2, secret, "4m"))
	pods[0].prints(`on 3 workers(?s:.*)epoch +1/`).signal(syscall.SIGTERM).ends(143)

	pods[0] = pod(0, secret, "4m")
	allEnd(pods, 0, "attached to rows-1", "on 3 workers", `is durable(?s:.*)queued again; it continues from`)
	s.same("want", "got")
	s.awaitClean()
}

func TestLaunchStartsWithoutLateRanksAndLeavesNothingIfKilled(t *testing.T) {
	tier.From(t, tier.All)
	s := newSite(t)
	rank := func(rank int, wait string) command {
		env := strings.Fields(fmt.Sprintf("RANK=%d WORLD_SIZE=2 LOCAL_WORLD_SIZE=2", rank))
		return s.startRank(env, slices.Concat([]string{"run", "--wait", wait, "lockstep", "train"}, launchJob, []string{"--set", "epochs=100000"})...)
	}

	first := rank(0, "1s").prints(`starting without rank 1(?s:.*)on 1 worker`)
	late := rank(1, "4m")
	first.prints("on 2 workers").signal(syscall.SIGKILL).ends(-1)
	late.ends(1, "lost the connection to the machine")
	s.awaitNoProcess()
}

func TestCopiesOfATrainingNameRun(t *testing.T) {
	tier.From(t, tier.All)
	s := newSite(t)
	task := func(rank, seed int) command {
		env := strings.Fields(fmt.Sprintf("SLURM_JOB_ID=7 SLURM_STEP_NUM_TASKS=3 SLURM_PROCID=%d", rank))
		return s.startRank(env, "train", "job.yaml", "--workers", "1", "--set", "epochs=100000", "--set", fmt.Sprint("seed=", seed)).prints("running")
	}

	original, independent, copied := task(0, 1), task(1, 2), task(2, 1)
	original.signal(syscall.SIGTERM).ends(130, "!lockstep run")
	independent.signal(syscall.SIGTERM).ends(130, "!lockstep run")
	copied.signal(syscall.SIGTERM).ends(130, "tasks 0 and 2 .* `lockstep run --`")
}

// consecutiveFreePorts returns the first of n free addresses on loopback, below the ports that the system hands out.
func consecutiveFreePorts(t *testing.T, n int) string {
	for first, port := 21000, 21000; port < 30000; port++ {
		listener, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
		if err != nil || listener.Close() != nil {
			first = port + 1
		} else if port-first+1 == n {
			return fmt.Sprint("127.0.0.1:", first)
		}
	}
	t.Fatal("no free ports")
	return ""
}
