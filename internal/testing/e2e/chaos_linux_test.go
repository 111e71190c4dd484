package e2e

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/bench/netns"
	"github.com/lockstep-ml/lockstep/internal/testing/audittest"
)

var (
	chaosFor  = flag.Duration("chaos", time.Minute, "how long TestChaos causes faults")
	chaosSeed = flag.Uint64("seed", 1, "chooses the faults of TestChaos")
)

const (
	chaosWorkers      = 4
	chaosCoordinators = 3
	chaosEpochs       = 4
	chaosPort         = 7400
)

// TestChaos runs coordinators and workers in network namespaces of their own, and causes random
// faults while jobs train. Every job must download with the hash of a calm run, and use every record once
// per epoch. It needs root, ip and nft (Debian: iproute2, nftables).
func TestChaos(t *testing.T) {
	needsNamespaces(t)
	settings := []string{fmt.Sprintf("steps=%d", chaosEpochs*157), "workers.verify=1", "workers.prefer=4", "checkpoint.every=100",
		"model=[{conv2d: {filters: 8, kernel: 3}}, relu, max_pool, flatten, {dense: 32}, unreliable, batch_norm, relu, {dropout: 0.1}, {dense: 10}]"}
	c := newChaos(t)
	calm := c.submit(append(settings, "workers.max=1", "workers.verify=0")...)
	c.until("the calm run", func() bool { return c.succeeded(calm) })
	want, jobs := c.job(calm).SHA, []string{calm, c.submit(settings...)}
	open, next := slices.Clone(jobs), time.Now()
	for end := time.Now().Add(*chaosFor); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		c.mend(time.Now())
		if time.Now().Before(next) {
			continue
		}
		next = time.Now().Add(time.Duration(500+c.dice.IntN(4000)) * time.Millisecond)
		c.fault()
		if open = slices.DeleteFunc(open, c.succeeded); len(open) < 2 {
			id := c.submit(append(settings, fmt.Sprintf("workers.max=%d", 2+c.dice.IntN(3)))...)
			jobs, open = append(jobs, id), append(open, id)
		}
	}
	c.mend(time.Now().Add(time.Hour))
	t.Logf("%d faults during %d jobs: %v", c.faults, len(jobs), c.count)
	for _, id := range jobs {
		c.until(id+" succeeds", func() bool { return c.succeeded(id) })
		audittest.ExactlyOnce(t, audits(t, c.dir), id+".", chaosEpochs, 10000, 64, 8)
	}
	c.download(jobs, want)
}

// chaos is a cluster whose processes run in network namespaces on one bridge.
type chaos struct {
	*cluster
	dice    *rand.Rand
	network *netns.Network // has a host for each of nodes
	repairs []repair
	hurt    map[string]bool // the nodes that have a fault now
	deck    []int           // the next kinds of faults
	faults  int
	count   map[string]int
}

// repair ends a fault.
type repair struct {
	at    time.Time
	nodes []string
	do    func()
}

func newChaos(t *testing.T) *chaos {
	t.Helper()
	c := &chaos{
		cluster: &cluster{t: t, dir: t.TempDir(), procs: map[string]*exec.Cmd{}},
		dice:    rand.New(rand.NewPCG(*chaosSeed, 0)),
		hurt:    map[string]bool{}, count: map[string]int{},
	}
	t.Logf("seed %d", *chaosSeed)
	c.prepareMachines()
	var err error
	if c.network, err = netns.New(len(c.nodes())); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.network.Close(); err != nil {
			t.Error(err)
		}
	})
	for i := range chaosCoordinators {
		c.addresses = append(c.addresses, fmt.Sprintf("%s:%d", c.network.Hosts[i].Address, chaosPort))
	}
	t.Cleanup(c.stop)
	for _, id := range c.nodes() {
		c.launch(id)
	}
	return c
}

func (c *chaos) nodes() (ids []string) {
	for i := range chaosCoordinators {
		ids = append(ids, fmt.Sprintf("c%d", i+1))
	}
	for i := range chaosWorkers {
		ids = append(ids, fmt.Sprintf("w%d", i+1))
	}
	return ids
}

// host returns the network namespace of a node.
func (c *chaos) host(id string) netns.Host { return c.network.Hosts[slices.Index(c.nodes(), id)] }

func (c *chaos) ip(args ...string) {
	c.t.Helper()
	if out, err := exec.Command("ip", args...).CombinedOutput(); err != nil {
		c.t.Fatalf("ip %s: %v: %s", strings.Join(args, " "), err, out)
	}
}

// launch starts the process of a node, again if it was killed.
func (c *chaos) launch(id string) {
	c.t.Helper()
	args := []string{"netns", "exec", c.host(id).Namespace, program("faulty"), "worker", "--coordinators", strings.Join(c.addresses, ","), "--threads", "1", "--audit", c.auditFile(id)}
	if id[0] == 'c' {
		var peers []string
		for i, a := range c.addresses {
			peers = append(peers, fmt.Sprintf("c%d=%s", i+1, a))
		}
		args = []string{"netns", "exec", c.host(id).Namespace, program("faulty"), "coordinator", "--peers", strings.Join(peers, ",")}
	}
	c.start(id, "ip", []string{"FAULTY=" + c.trigger(id)}, append(args, "--insecure", "--id", id, "--listen", fmt.Sprintf("%s:%d", c.host(id).Address, chaosPort), "--data-dir", filepath.Join(c.dir, id))...)
}

// lockstep runs the command as a user whose machine is on the bridge.
func (c *chaos) lockstep(args ...string) ([]byte, error) {
	return c.network.Switch.Command(c.t.Context(), program("faulty"), append(args, "-c", strings.Join(c.addresses, ","))...).Output()
}

// submit queues the job whose hashes are compared, and returns its id.
func (c *chaos) submit(overrides ...string) (id string) {
	c.t.Helper()
	args := []string{"submit", jobFile, "--upload", "always"}
	for _, o := range overrides {
		args = append(args, "--set", o)
	}
	c.until("a job is accepted", func() bool {
		c.mend(time.Now()) // a leader refuses jobs while its disk is full
		out, err := c.lockstep(args...)
		lines := strings.Fields(string(out))
		if err == nil && len(lines) > 0 {
			id = lines[len(lines)-1]
		}
		return err == nil
	})
	return id
}

type chaosJob struct {
	State     string  `json:"state"`
	Error     string  `json:"error"`
	SHA       string  `json:"weights_sha256"`
	Rollbacks []int64 `json:"rollbacks"`
	Speed     any     `json:"records_per_second"` // a number, or "NaN"
}

func (c *chaos) job(id string) (j chaosJob) {
	out, err := c.lockstep("jobs", id, "--json")
	if err != nil {
		return j // no leader for a moment
	}
	if err := json.Unmarshal(out, &j); err != nil {
		c.t.Fatalf("%s: %v", out, err)
	}
	return j
}

func (c *chaos) succeeded(id string) bool {
	j := c.job(id)
	if strings.Contains(j.Error, "are left: start another worker") { // the others were down when one was excluded
		_, _ = c.lockstep("resume", id) // the next call tries again
	} else if j.State == "failed" {
		c.t.Fatalf("%s failed: %s", id, j.Error)
	}
	return j.State == "succeeded"
}

// mend ends the faults that are due.
func (c *chaos) mend(now time.Time) {
	c.repairs = slices.DeleteFunc(c.repairs, func(r repair) bool {
		if now.Before(r.at) {
			return false
		}
		r.do()
		for _, id := range r.nodes {
			delete(c.hurt, id)
		}
		return true
	})
}

// fault causes a random fault at nodes that have none. Two of three coordinators stay well.
func (c *chaos) fault() {
	well := slices.DeleteFunc(c.nodes(), func(id string) bool {
		return c.hurt[id] || id[0] == 'c' && (c.hurt["c1"] || c.hurt["c2"] || c.hurt["c3"])
	})
	if len(well) == 0 {
		return
	}
	id := well[c.dice.IntN(len(well))]
	workers := slices.DeleteFunc(slices.Clone(well), func(w string) bool { return w[0] == 'c' || w == id })
	short, long := time.Duration(c.dice.IntN(3000))*time.Millisecond, time.Duration(2000+c.dice.IntN(12000))*time.Millisecond
	if len(c.deck) == 0 { // even a short run has every kind
		c.deck = c.dice.Perm(11)
	}
	kind := c.deck[0]
	switch c.deck = c.deck[1:]; {
	case kind >= 7 && len(workers) > 0:
		c.hardware(kind-7, id, workers[c.dice.IntN(len(workers))], long)
	case kind == 0:
		c.frozen(id, short*2)
	case kind == 1:
		c.isolated(id, short*2)
	case kind == 2 && id[0] == 'w' && len(workers) > 0:
		c.apart(id, workers[c.dice.IntN(len(workers))], long)
	case kind == 3 && id[0] == 'w':
		c.lossy(id, long)
	case kind == 4:
		c.stopped(id, short)
	case kind == 5 && c.dice.IntN(3) == 0 && len(workers) > 0:
		c.killed(append(workers, id), short)
	default:
		c.killed([]string{id}, short)
	}
}

// began records a fault and how to end it.
func (c *chaos) began(kind string, nodes []string, lasts time.Duration, end func()) {
	c.t.Logf("%s %s: %v for %s", time.Now().Format("15:04:05.000"), kind, nodes, lasts)
	c.faults++
	c.count[kind]++
	for _, id := range nodes {
		c.hurt[id] = true
	}
	c.repairs = append(c.repairs, repair{time.Now().Add(lasts), nodes, end})
}

// killed ends processes as kill -9 does, and starts them again later.
func (c *chaos) killed(ids []string, lasts time.Duration) {
	ids = slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return id[0] == 'c' && len(ids) > 1 })
	for _, id := range ids {
		c.kill(id)
	}
	c.began("killed", ids, lasts, func() {
		for _, id := range ids {
			c.launch(id)
		}
	})
}

// stopped asks a process to stop, and starts it again.
func (c *chaos) stopped(id string, lasts time.Duration) {
	cmd := c.procs[id]
	c.signal(id, syscall.SIGTERM)
	if err := cmd.Wait(); cmd.ProcessState.ExitCode() > 0 { // -1: it had only just started
		c.t.Errorf("%s ended with %v when it was asked to stop", id, err)
	}
	delete(c.procs, id)
	c.began("stopped", []string{id}, lasts, func() { c.launch(id) })
}

// frozen stops a process without its knowledge, as a machine that swaps or a paused virtual one.
func (c *chaos) frozen(id string, lasts time.Duration) {
	c.signal(id, syscall.SIGSTOP)
	c.began("frozen", []string{id}, lasts, func() { c.signal(id, syscall.SIGCONT) })
}

func (c *chaos) signal(id string, s syscall.Signal) {
	if err := c.procs[id].Process.Signal(s); err != nil {
		c.t.Fatalf("%s: %v", id, err)
	}
}

// isolated takes a node off the network.
func (c *chaos) isolated(id string, lasts time.Duration) {
	c.ip("-n", c.network.Switch.Namespace, "link", "set", c.host(id).Port, "down")
	c.began("isolated", []string{id}, lasts, func() { c.ip("-n", c.network.Switch.Namespace, "link", "set", c.host(id).Port, "up") })
}

// apart keeps two workers from reaching each other.
func (c *chaos) apart(a, b string, lasts time.Duration) {
	c.filter(a, "ip saddr "+c.host(b).Address+" drop")
	c.filter(b, "ip saddr "+c.host(a).Address+" drop")
	c.began("apart", []string{a, b}, lasts, func() { c.filter(a, ""); c.filter(b, "") })
}

// lossy loses a fifth of the packets that reach a node.
func (c *chaos) lossy(id string, lasts time.Duration) {
	c.filter(id, `iifname "eth0" numgen random mod 100 < 20 drop`)
	c.began("lossy", []string{id}, lasts, func() { c.filter(id, "") })
}

// filter replaces the rule for packets that reach a node; "" lets all pass.
func (c *chaos) filter(id, rule string) {
	c.t.Helper()
	text := "add table inet chaos; delete table inet chaos"
	if rule != "" {
		text += "; add table inet chaos; add chain inet chaos in { type filter hook input priority 0; }; add rule inet chaos in " + rule
	}
	c.ip("netns", "exec", c.host(id).Namespace, "nft", text)
}
