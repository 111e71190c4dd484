package sim

import (
	"context"
	"flag"
	"fmt"
	"math"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/bench/table"
	machines "github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/bench/netns"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/internal/transport/tunnel"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/coordinator"
	"github.com/lockstep-ml/lockstep/pkg/worker"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

var node = flag.Int("node", -1, "makes TestNode the coordinator (0) or a worker of TestNATGoal")

// The job of goals_test.go on a wide-area network.
const (
	wanRate, wanLatency = 100e6 / 8, 25 * time.Millisecond
	wanWorkers          = 8
	wanBytesScale       = 16 // the gradient stays too long for halving
	// The real gradient has 43 buckets, the scaled one 11. To try all groupings (see package overlap) takes 616 all-reduces instead of 164.
	hiddenAllReduces = 616 - 164
	tcpWindow        = 4 << 20 // the default limit of Linux
	// The check with real processes divides the computing time by checkTimeScale.
	checkTimeScale, checkSteps = 32, 5
)

// layout is one row of the report.
type layout struct {
	outcome
	nat []string
}

func layouts() []layout {
	all := []string{"w1", "w2", "w3", "w4", "w5", "w6", "w7", "w8"}
	half := []string{"w2", "w4", "w6", "w8"}
	return []layout{
		{outcome{name: "every second"}, half},
		{outcome{name: "all"}, all},
		{outcome{name: "none"}, nil},
	}
}

// TestNATGoal simulates LoRA on eight workers behind NAT, and compares a smaller job with real processes. It fails
// only if a run does.
func TestNATGoal(t *testing.T) {
	tier.From(t, tier.All)
	var b strings.Builder
	fmt.Fprintf(&b, natConditions, table.Revision(), wanBytesScale)
	t.Run("simulation", func(t *testing.T) { simulateGoal(t, &b) })
	fmt.Fprintf(&b, checkConditions, checkSteps, checkTimeScale)
	t.Run("check", func(t *testing.T) { checkGoal(t, &b) })
	if err := os.WriteFile(*report, []byte(b.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}

func wanSite(rate float64, nat []string) site {
	return site{workers: wanWorkers, rate: rate, latency: wanLatency, window: tcpWindow, nat: nat}
}

func sameHash(t *testing.T, got, want *pb.Job) {
	if got.GetWeightsSha256() == "" || got.GetWeightsSha256() != want.GetWeightsSha256() {
		t.Fatalf("weights %q, want %s", got.GetWeightsSha256(), want.GetWeightsSha256())
	}
}

// efficiency returns the speedup over one worker, per worker, in percent.
func efficiency(alone, took time.Duration) float64 {
	return 100 * alone.Seconds() / wanWorkers / took.Seconds()
}

func simulateGoal(t *testing.T, b *strings.Builder) {
	request, resolved := chatJob(t, chatCount, wanBytesScale, 1)
	steps, _ := resolved.Length()
	one, l := outcome{name: "1 worker"}, layouts()[0]
	one.measure(t, proto.CloneOf(request), site{workers: 1}, false)
	request.Overrides = []string{fmt.Sprint("workers.min=", wanWorkers)}
	l.measure(t, request, wanSite(wanRate/wanBytesScale, l.nat), false)
	sameHash(t, l.job, one.job)
	hops := 2 * (wanWorkers - 1)
	tuning := hiddenAllReduces * time.Duration(hops) * wanLatency
	got := efficiency(one.took, l.took+tuning)
	fmt.Fprintf(b, "\nWith every second worker behind NAT, all %d steps take %.1f min instead of %.1f min on one worker: an efficiency of %.1f %%.\n"+
		"Scaling hides an estimated %.1f min in which the ranks try how many buckets to all-reduce at once. With those it is **%.1f %%**.\n",
		steps, l.took.Minutes(), one.took.Minutes(), efficiency(one.took, l.took), tuning.Minutes(), got)
	overhead := l.took + tuning - one.took/wanWorkers
	fmt.Fprintf(b, "If all but the computing took a quarter longer, it would be %.0f %%; the check below shows how much longer real processes take.\n",
		efficiency(one.took, l.took+tuning+overhead/4))
	step, computing, bytes := l.took.Seconds()/float64(steps), one.took.Seconds()/wanWorkers/float64(steps), float64(hops)*adapterBytes/wanWorkers/wanRate
	fmt.Fprintf(b, "\nA step takes %.1f s: %.1f s of computing and %.1f s for the bytes of the all-reduce. The other %.1f s are latency, the wait for the worker with\n"+
		"the most tokens, uploads of checkpoints, and the start and end of the job. Faster machines or smaller batches lower the efficiency.\n", step, computing, bytes, step-computing-bytes)
	fmt.Fprintf(b, "Both runs gave the same hash.\n\nIf all eight were behind different NATs, the coordinator's link would carry the bytes of all, for %.0f s per step: the efficiency would be below %.0f %%.\n",
		wanWorkers*bytes, math.Ceil(100*computing/(computing+wanWorkers*bytes)))
}

// checkGoal compares the simulation with real processes. On slow links these need little CPU time.
func checkGoal(t *testing.T, b *strings.Builder) {
	all := layouts()
	for _, c := range []struct {
		layout
		rate, bytesScale float64
	}{{all[0], wanRate, 16}, {all[0], wanRate / 8, 32}, {all[1], wanRate / 8, 32}, {all[2], wanRate / 8, 32}} {
		t.Run(fmt.Sprintf("%s at %g", c.name, 8*c.rate/1e6), func(t *testing.T) {
			request, _ := chatJob(t, 128*checkSteps, c.bytesScale, checkTimeScale)
			request.Overrides = []string{"global_batch=128", "lanes=128", "epochs=1", fmt.Sprint("workers.min=", wanWorkers)}
			job, took := runProcesses(t, proto.CloneOf(request), c.rate, c.nat)
			load, _ := os.ReadFile("/proc/loadavg") // Linux has it
			c.measure(t, request, wanSite(c.rate, c.nat), false)
			sameHash(t, job, c.job)
			fmt.Fprintf(b, "| %s | %g Mbit/s | %.1f MB | %.1f s | %.1f s | %+.0f %% | %s on %d cores |\n", c.name, 8*c.rate/1e6, adapterBytes/c.bytesScale/1e6,
				c.took.Seconds(), took.Seconds(), 100*(took.Seconds()/c.took.Seconds()-1), strings.Fields(string(load))[0], runtime.NumCPU())
		})
	}
}

// runProcesses runs a job on real processes in network namespaces, and returns the time from its submission to its end.
func runProcesses(t *testing.T, request *pb.SubmitRequest, rate float64, nat []string) (*pb.Job, time.Duration) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	network, err := netns.New(1 + wanWorkers)
	must(err)
	defer network.Close()
	wan, err := netns.NewWAN(network.Hosts, rate, wanLatency, func(i int) bool { return slices.Contains(nat, fmt.Sprint("w", i)) })
	must(err)
	defer wan.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
	defer cancel()
	for i, h := range network.Hosts {
		cmd := h.Command(ctx, os.Args[0], "-test.run", "TestNode", "-node", fmt.Sprint(i), folder(t))
		cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
		must(cmd.Start())
		defer cmd.Wait()
		defer cmd.Process.Kill()
	}
	user, err := client.New(client.Config{Coordinators: []string{nodeAddress(0)}, Patience: time.Minute, Security: secure.Config{
		Dialer: tunnel.DialFunc(func(context.Context) (conn net.Conn, _ error) {
			err := network.Hosts[0].Do(func() (err error) { conn, err = net.Dial("tcp", nodeAddress(0)); return err })
			return conn, err
		})}})
	must(err)
	defer user.Close()
	for nodes := (*pb.NodesResponse)(nil); len(nodes.GetWorkers()) < wanWorkers; time.Sleep(time.Second) {
		nodes, err = user.Nodes(ctx)
		must(err)
	}
	answer, err := user.Submit(ctx, request)
	must(err)
	for began := time.Now(); ; time.Sleep(time.Second) { // the simulation prepares a job in no time
		job, err := user.Job(ctx, answer.JobId)
		if must(err); job.EndedAt != nil {
			t.Logf("%s in %d generations %s", job.EndedAt.AsTime().Sub(began), job.Generation, job.Error)
			return job, job.EndedAt.AsTime().Sub(began)
		}
	}
}

func nodeAddress(i int) string { return netns.WANAddress(i) + ":7400" }

// TestNode is a process of runProcesses. Its argument is a folder.
func TestNode(t *testing.T) {
	if *node < 0 {
		t.Skip("TestNATGoal starts it")
	}
	layers, plain, dir := kinds(&machine{speed: machineSpeed}, &process{}), secure.Config{Insecure: true}, filepath.Join(flag.Arg(0), "data")
	if *node == 0 {
		t.Fatal(coordinator.Run(t.Context(), coordinator.Config{
			ID: "c1", Listen: nodeAddress(0), Peers: map[string]string{"c1": nodeAddress(0)}, DataDir: dir, Security: plain, Kinds: layers,
		}))
	}
	t.Fatal(worker.Run(t.Context(), worker.Config{
		ID: fmt.Sprint("w", *node), Listen: nodeAddress(*node), Coordinators: []string{nodeAddress(0)}, DataDir: dir, Threads: 1,
		Secure: plain, Kinds: layers, Faults: machines.Faults{Speed: machineSpeed},
	}))
}

const natConditions = `# LoRA on eight workers behind NAT

Run at commit %s.

## Simulation

bench/README.md describes the method. The gradient, the state and the link rate are divided by %d.
`

const checkConditions = `
## Check with real processes

This job has %d steps and %d times less computing. The simulated and the real runs gave the same hash.

| workers behind NAT | links | gradient | simulated | real | difference | load average |
|---|---:|---:|---:|---:|---:|---:|
`
