package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// These tests follow the console blocks of the guides in docs/clusters. Each machine is a folder on this one.

// sampleValues matches what the guides print in full although it varies: dates, token ids, measurements, and the
// workers and lanes that the scheduler has chosen from its measurements.
var sampleValues = regexp.MustCompile(`\d{4}-\d\d-\d\d( [\d:]+)?|22bmjiyl|meo3wkdx|k3v7qm2a|4 +4,8\d\d .*|\d workers: (w1|a),.*`)

func clusterGuide(t *testing.T, page string) string {
	return readFile(t, filepath.Join("..", "..", "..", "docs", "clusters", page))
}

// newGuideCluster starts a secured coordinator on the machine "first", and a worker on each of the given machines.
func newGuideCluster(t *testing.T, workers ...string) *world {
	w := &world{homes: newHomes(t, 2)}
	for _, machine := range append([]string{"first", "second", "laptop", "other"}, workers...) {
		noError(t, os.Mkdir(filepath.Join(w.dir, machine), 0o700))
	}

	w.printed = w.background("first", "Ctrl-C", []string{"lockstep", "up", "--listen", w.addresses[0], "--workers", "0"})
	for _, id := range workers {
		w.startWorker(id)
	}
	return w
}

// startWorker starts or restarts the worker of a machine.
func (w *world) startWorker(id string) {
	noError(w.t, os.RemoveAll(filepath.Join(w.dir, id+".log")))
	w.background(id, "session opened", w.withTokens([]string{"lockstep", "join", w.addresses[0], "--token", "lks_worker_…", "--id", id, "--threads", "1"}))
}

// addUser joins a machine to the cluster as a user.
func (w *world) addUser(machine, name, role string) {
	token := tokenText.FindString(w.shell("first", "lockstep token create --user "+name+" --role "+role))
	w.foreground(machine, "lockstep", "join", w.addresses[0], "--token", token)
}

func (w *world) shell(machine, line string) string {
	w.t.Helper()
	return w.foreground(machine, "bash", "-ec", line)
}

// await repeats an administrator's command until its output matches the pattern.
func (w *world) await(line, pattern string) {
	w.t.Helper()
	w.until(line+" prints "+pattern, func() bool { return regexp.MustCompile(pattern).MatchString(w.shell("first", line)) })
}

// followCommands runs the commands of a page, and compares their output. The map before holds what the page only tells
// in words. Each of its functions runs once, ahead of the first command that contains the function's key.
func (w *world) followCommands(page string, before map[string]func()) {
	workerToken := strings.Split(tokenText.FindString(w.printed), "_")[2]
	page = strings.NewReplacer("10.0.0.1:7400", w.addresses[0], "/home/anna", "…", "generation 2", "generation …",
		"revoke 22bmjiyl", "revoke "+workerToken).Replace(page)

	for _, c := range transcript(sampleValues.ReplaceAllString(page, "…")) {
		for key, prepare := range before {
			if strings.Contains(c.line, key) {
				prepare()
				delete(before, key)
			}
		}

		switch {
		case c.args[1] == "up": // A worker on this machine could train a restored job before the old worker reports its model.
			w.shows(c, w.background(c.machine, "Ctrl-C", append(c.args, "--workers", "0")))
		case c.args[1] == "join" && c.machine == "other":
			w.shows(c, w.background(c.machine, "session opened", w.withTokens(c.args)))
		case c.args[1] == "join":
			w.shows(c, w.foreground(c.machine, w.withTokens(c.args)...))
		default:
			w.shows(c, w.shell(c.machine, c.line))
		}
	}
	for key := range before {
		w.t.Errorf("no command of the page contains %q", key)
	}
}

// TestGuideToStandingClusters begins after the services are installed, which .ci/service tests.
func TestGuideToStandingClusters(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	w := newGuideCluster(t, "w1", "w2")
	w.addUser("laptop", "anna", "admin")
	w.followCommands(clusterGuide(t, "standing-cluster.md"), nil)
}

func TestGuideToUsers(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	w := newGuideCluster(t, "w1", "w2")
	w.followCommands(clusterGuide(t, "users.md"), map[string]func(){
		"logs digits-1": func() {
			w.shell("laptop", "lockstep example digits; lockstep submit examples/digits/job.yaml --epochs 500")
			w.shell("first", "lockstep cancel digits-1")
		},
	})
}

func TestGuideToJobs(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	w := newGuideCluster(t, "w1", "w2")
	w.addUser("laptop", "anna", "submit")
	hubtest.Write(t, w.dir, "laptop/data/clothes/train.csv", "size,kind\n38,coat\n")
	hubtest.Write(t, w.dir, "laptop/data/patients/train.csv", "age,ill\n38,no\n")

	w.followCommands(clusterGuide(t, "jobs.md"), map[string]func(){
		"cancel digits-2": func() { w.await("lockstep logs digits-2", "checkpoint at the end of epoch") },
		"logs digits-5": func() {
			w.shell("laptop", "lockstep submit examples/digits/job.yaml --epochs 500 --set workers.prefer=2")
			w.await("lockstep logs digits-5", "checkpoint at the end of epoch")
			noError(t, w.procs["w2"].Process.Signal(syscall.SIGILL))
			_ = w.procs["w2"].Wait() // its error says that it crashed
			w.await("lockstep logs digits-5", "continues without w2")
			w.startWorker("w2")
			w.await("lockstep logs digits-5", "this worker is back")
		},
		"logs --node":      func() { w.await("lockstep logs --node w2 || true", "SIGILL") },
		"lockstep workers": func() { w.await("lockstep workers", `w1 +digits-5 +[1-7] .*\nw2 +digits-5 +[1-7] `) },
	})
}

func TestGuideToBackups(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	w := newGuideCluster(t, "gpu1")
	w.addUser("laptop", "anna", "admin")
	w.addUser("second", "ben", "submit")
	submit := "lockstep submit " + pointsJob(t, 8)
	w.shell("laptop", submit+" --watch; lockstep cluster drain gpu1; "+submit)

	// The report lists jobs in the order in which the cluster has learned of them, which varies.
	page := strings.ReplaceAll(clusterGuide(t, "backups.md"), "(net-2, net-3)", "(net-…, net-…)")
	w.followCommands(page, map[string]func(){
		"--authority COPY": func() {
			w.shell("laptop", "lockstep cluster undrain gpu1; lockstep watch net-2; "+submit+" --watch")
			w.interrupt("gpu1")
			w.shell("laptop", submit+" --set workers.min=2; lockstep cluster revoke ben; rm -f ../gpu1/.lockstep/worker/memos")

			// The worker gets its encrypted record of these changes with a heartbeat, and then saves it.
			w.startWorker("gpu1")
			w.await("ls ../gpu1/.lockstep/worker", "(?m)^memos$")
			w.interrupt("gpu1")
			w.interrupt("first")
			w.shell("first", "mv .lockstep/cluster/authority COPY; rm -r .lockstep ../first.log; cp ../laptop/nightly.backup .")
		},
		"cluster report": func() {
			w.startWorker("gpu1")
			w.await("lockstep cluster report", `gpu1: 2 jobs \((net-2, net-3|net-3, net-2)\); revoked token \w+, ben\n(.*\n)+ +net-4 of anna`)
		},
		"--forget-others": func() {
			w.background("other", "Ctrl-C", []string{"lockstep", "up", "--listen", w.addresses[1], "--join", w.addresses[0], "--authority", "../first/COPY", "--workers", "0"})
			w.interrupt("other")
			w.interrupt("first")
		},
	})
}

// TestGuideToUpgrading makes the first backup. TestOperationsAsDocumented runs the loop that follows it.
func TestGuideToUpgrading(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	w := newGuideCluster(t, "w1")
	w.addUser("laptop", "anna", "admin")
	w.shell("laptop", "lockstep submit --watch "+pointsJob(t, 8))
	page, _, _ := strings.Cut(clusterGuide(t, "upgrading.md"), "\n### 2. ")
	w.followCommands(page, nil)
}
