package sim

import (
	"context"
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	machines "github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/bench/netns"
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
	wanSteps            = 60
	wanBytesScale       = 4       // so that the gradient stays too long for halving
	tcpWindow           = 4 << 20 // the default limit of Linux
	// The check with real processes divides the computing time and the gradient by checkScale.
	checkScale, checkSteps = 8, 16
)

// layout is one row of the report.
type layout struct {
	outcome
	nat     []string
	latency time.Duration
}

func layouts() []layout {
	all := []string{"w1", "w2", "w3", "w4", "w5", "w6", "w7", "w8"}
	half := []string{"w2", "w4", "w6", "w8"}
	return []layout{
		{outcome{name: "every second"}, half, wanLatency},
		{outcome{name: "all"}, all, wanLatency},
		{outcome{name: "none"}, nil, wanLatency},
		{outcome{name: "every second, at twice the latency"}, half, 2 * wanLatency},
	}
}

// TestNATGoal simulates LoRA on eight workers behind NAT, and compares a smaller job with real processes. It fails
// only if a run does; the report says whether the goal is met.
func TestNATGoal(t *testing.T) {
	if *report == "" {
		t.Skip("takes minutes; run make bench-nat")
	}
	var b strings.Builder
	fmt.Fprintf(&b, natConditions, wanSteps, wanBytesScale)
	t.Run("simulation", func(t *testing.T) { simulateGoal(t, &b) })
	fmt.Fprintf(&b, checkConditions, checkScale, checkSteps)
	t.Run("check", func(t *testing.T) { checkGoal(t, &b) })
	if err := os.WriteFile(*report, []byte(b.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}

// simulate runs a job on one worker, which it returns, and in each layout.
func simulate(t *testing.T, request *pb.SubmitRequest, rate float64, rows []layout) (one outcome) {
	one.name = "1 worker"
	one.measure(t, proto.CloneOf(request), site{workers: 1}, false)
	request.Overrides = append(request.Overrides, fmt.Sprint("workers.min=", wanWorkers))
	for i := range rows {
		l := &rows[i]
		l.measure(t, proto.CloneOf(request), site{workers: wanWorkers, rate: rate, latency: l.latency, window: tcpWindow, nat: l.nat}, false)
		sameHash(t, l.job, one.job)
	}
	return one
}

func sameHash(t *testing.T, got, want *pb.Job) {
	if got.GetWeightsSha256() == "" || got.GetWeightsSha256() != want.GetWeightsSha256() {
		t.Fatalf("weights %q, want %s", got.GetWeightsSha256(), want.GetWeightsSha256())
	}
}

// efficiency returns the speedup over one worker, per worker, in percent.
func efficiency(one outcome, took time.Duration) float64 {
	return 100 * one.took.Seconds() / wanWorkers / took.Seconds()
}

func simulateGoal(t *testing.T, b *strings.Builder) {
	request, _ := chatJob(t, wanBytesScale, 1)
	request.Overrides = []string{fmt.Sprint("steps=", wanSteps)}
	rows := layouts()
	one := simulate(t, request, wanRate/wanBytesScale, rows)
	b.WriteString("\n| workers behind NAT | duration | efficiency | relayed per step | generations |\n|---|---:|---:|---:|---:|\n")
	for _, l := range rows {
		fmt.Fprintf(b, "| %s | %.1f min | %.1f %% | %.0f MB | %d |\n", l.name, l.took.Minutes(), efficiency(one, l.took),
			l.relayed*wanBytesScale/wanSteps/1e6, l.job.GetGeneration())
	}
	got, step := efficiency(one, rows[0].took), rows[0].took.Seconds()/wanSteps
	fmt.Fprintf(b, "\n- With every second worker behind NAT the efficiency is **%.1f %%**. The goal of 80 %% is %s.\n", got, map[bool]string{true: "met", false: "**not met**"}[got >= 80])
	computing, bytes := rows[0].busy.Seconds()/wanSteps, 2*(wanWorkers-1)*adapterBytes/wanWorkers/wanRate
	fmt.Fprintf(b, "- A step then takes %.1f s. The mean worker computes for %.1f s, and the bytes of the all-reduce need %.1f s at this rate. The other\n"+
		"  %.1f s are latency, the wait for the worker with the most tokens, checkpoints, and the start and end of the job.\n", step, computing, bytes, step-computing-bytes)
	b.WriteString("- If all workers are behind different NATs, the coordinator's link carries the traffic of all eight.\n- All runs gave the hash of one worker.\n")
}

func checkGoal(t *testing.T, b *strings.Builder) {
	request, _ := chatJob(t, checkScale, checkScale)
	request.Overrides = []string{fmt.Sprint("steps=", checkSteps)}
	rows := layouts()[:3]
	one := simulate(t, request, wanRate, rows)
	b.WriteString("\n| workers behind NAT | simulated | real | difference | simulated efficiency | real efficiency | load average |\n|---|---:|---:|---:|---:|---:|---:|\n")
	for _, l := range rows {
		t.Run(l.name, func(t *testing.T) {
			job, took := runProcesses(t, proto.CloneOf(request), l)
			sameHash(t, job, one.job)
			load, _ := os.ReadFile("/proc/loadavg") // Linux has it
			fmt.Fprintf(b, "| %s | %.1f s | %.1f s | %+.1f %% | %.1f %% | %.1f %% | %s on %d cores |\n", l.name, l.took.Seconds(), took.Seconds(),
				100*(took.Seconds()/l.took.Seconds()-1), efficiency(one, l.took), efficiency(one, took), strings.Fields(string(load))[0], runtime.NumCPU())
		})
	}
}

// runProcesses runs a job on real processes in network namespaces, and returns the time from its submission to its end.
func runProcesses(t *testing.T, request *pb.SubmitRequest, l layout) (*pb.Job, time.Duration) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	network, err := netns.New(1 + wanWorkers)
	must(err)
	defer network.Close()
	wan, err := netns.NewWAN(network.Hosts, wanRate, l.latency, func(i int) bool { return slices.Contains(l.nat, fmt.Sprint("w", i)) })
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
			t.Logf("generation %d: %s", job.Generation, job.Error)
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

` + "`make bench-nat`" + ` repeats this. It needs Linux, root and iproute2. Efficiency is the computing time of one worker, divided by eight
times the duration from submission to the stored model.

## Simulation

**These are results of a simulation, not measurements.** The job, the data and the machines are those of [long-jobs.md](long-jobs.md): Llama-3.2-1B with
LoRA of rank 16, a batch of 128 chats, a gradient of 45 MB in 32 bits, and 16 cores per machine.

- **Job:** its first %d steps, with the start, the checkpoints and the upload of the model.
- **Network:** every machine, the coordinator too, has 100 Mbit/s in each direction. A round trip takes 50 ms. Each NAT has one worker behind it.
  No packet is lost, and TCP has no slow start. There is no TLS.
- All of the all-reduce follows the backward pass; with the real network most would overlap with it.
- All machines have the data and the frozen weights at the start. Sending 2.5 GB of weights takes 200 s per copy at this rate.
- **Scale:** the gradient, the state and the link rate are divided by %d.
`

const checkConditions = `
## Check with real processes

The same job, with computing time and gradient divided by %d, for %d steps. The links keep their 100 Mbit/s and 50 ms, so latency weighs more.
A coordinator and eight workers run in network namespaces, in real time, over the kernel's TCP. A router in user space delays the packets
(MTU 9000), drops those that would queue for more than 100 ms, and drops connections to the workers behind NAT; it rewrites no address. The model
still pauses instead of computing, so this checks the network side of the simulation, not the assumed speed of the machines.
The load average is that of the whole machine, at the end of each run.
`
