// Command serve compares `lockstep serve` with a FastAPI and onnxruntime server (peer.py), for a tabular model, MiniLM
// and ResNet-18. It then tests lockstep under overload. It needs Linux, the Python packages in requirements.txt, and
// the two pretrained models from huggingface.co. Run it in the root of the repository.
//
// Each request contains one raw record, so both servers also do the preprocessing. The tabular model is an MLP with two
// layers of 256 units and gets 14 columns, MiniLM gets a text of 8 to 40 words, and ResNet-18 gets a JPEG of 500 x 375
// pixels. A client sends its next request as soon as the previous one is answered. Memory is the peak proportional set
// size (PSS) of all processes.
package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/bench/table"
)

// cpuName returns the model of this machine's CPU, or its architecture if /proc/cpuinfo has no model name.
func cpuName() string {
	text, _ := os.ReadFile("/proc/cpuinfo")
	for line := range strings.Lines(string(text)) {
		if key, name, _ := strings.Cut(line, ":"); strings.TrimSpace(key) == "model name" {
			return strings.TrimSpace(name)
		}
	}
	return runtime.GOARCH
}

// clients is the number of concurrent connections that are used to saturate a server.
const clients = 32

// bench holds the flags and the rows of the report.
type bench struct {
	lockstep, python, dir string
	phase                 time.Duration
	speed, overload       bytes.Buffer
}

func main() {
	var b bench
	flag.StringVar(&b.lockstep, "lockstep", "dist/lockstep", "the program to measure")
	flag.StringVar(&b.python, "python", "python3", "a Python with the packages of requirements.txt")
	flag.StringVar(&b.dir, "dir", "dist/bench-serve", "folder that keeps the models between runs")
	flag.DurationVar(&b.phase, "phase", 8*time.Second, "duration of a measurement")
	only := flag.String("models", "table,minilm,resnet", "the models to measure")
	out := flag.String("out", "", "file to write the report to, besides printing it")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := b.run(ctx, strings.Split(*only, ","), *out)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "serve:", err)
		os.Exit(1)
	}
}

func (b *bench) run(ctx context.Context, only []string, out string) error {
	all, err := b.prepare(ctx)
	if err != nil {
		return err
	}
	for _, w := range all {
		if !slices.Contains(only, w.id) {
			continue
		}
		fmt.Fprintln(os.Stderr, "measuring", w.title)
		if err := b.compare(ctx, w); err != nil {
			return fmt.Errorf("%s: %w", w.title, err)
		}
	}
	text := fmt.Sprintf(report, table.Revision(), cpuName(), runtime.NumCPU(), runtime.Version(), time.Now().Format(time.DateOnly), b.phase, clients,
		&b.speed, overloadConnections, &b.overload)
	fmt.Print(text)
	if out != "" {
		return os.WriteFile(out, []byte(text), 0o666)
	}
	return nil
}

// compare measures the Python server and then lockstep on one workload, and checks that their predictions agree.
func (b *bench) compare(ctx context.Context, w workload) error {
	peer, err := b.startPeer(ctx, w)
	if err != nil {
		return err
	}
	theirs, err := b.measure(ctx, peer, w)
	peer.stop()
	if err != nil {
		return fmt.Errorf("peer: %w", err)
	}
	s, err := b.startLockstep(ctx, w)
	if err != nil {
		return err
	}
	defer s.stop()
	ours, err := b.measure(ctx, s, w)
	if err = errors.Join(err, agree(s.first, peer.first)); err != nil {
		return err
	}
	fmt.Fprintf(&b.speed, "| %s | lockstep | %s |\n", w.title, ours.cells(theirs))
	fmt.Fprintf(&b.speed, "| | FastAPI, onnxruntime | %s |\n", theirs.cells(theirs))
	return b.flood(ctx, s, w)
}

// measurement holds the performance of one server with one model.
type measurement struct {
	alone, loaded result
	cpu           time.Duration // cpu is the server's CPU time per request under load.
	memory        int
}

func (b *bench) measure(ctx context.Context, s *server, w workload) (m measurement, err error) {
	if _, err = closedLoop(ctx, s.address, w.bodies, clients, b.phase/4); err != nil { // Warm up the server first.
		return m, err
	}
	if m.alone, err = closedLoop(ctx, s.address, w.bodies, 1, b.phase/2); err != nil {
		return m, err
	}
	cpu, _ := s.usage()
	peaks := s.watchMemory(b.phase, 1)
	m.loaded, err = closedLoop(ctx, s.address, w.bodies, clients, b.phase)
	after, _ := s.usage()
	m.cpu, m.memory = (after-cpu)/time.Duration(max(len(m.loaded.latencies), 1)), peaks()[0]
	return m, err
}

func (m measurement) cells(peer measurement) string {
	return fmt.Sprintf("%.0f | %.2f | %.2f | %.2f | %.2f | %.3f | %d", m.loaded.rate(), m.loaded.rate()/peer.loaded.rate(),
		m.loaded.millis(0.5), m.loaded.millis(0.99), m.alone.millis(0.5), m.cpu.Seconds()*1000, m.memory)
}

// flood sends a server ten times as many requests as it can handle. It measures the server before, during and after the
// overload.
func (b *bench) flood(ctx context.Context, s *server, w workload) error {
	before, err := closedLoop(ctx, s.address, w.heavy, clients, b.phase/2)
	if err != nil {
		return err
	}
	peaks := s.watchMemory(b.phase*3/4, 3)
	during, err := openLoop(ctx, s.address, w.heavy, 10*before.rate(), b.phase*9/4)
	if err != nil {
		return err
	}
	memory := peaks()
	after, err := closedLoop(ctx, s.address, w.heavy, clients, b.phase/2)
	sent := float64(len(during.latencies)+during.refused) / (b.phase * 9 / 4).Seconds()
	fmt.Fprintf(&b.overload, "| %s | %.0f | %.0f | %d | %d | %.0f | %d, %d, %d | %.0f | %.0f, %.0f |\n", w.title, before.rate(), sent, len(during.latencies),
		during.refused, during.millis(0.99), memory[0], memory[1], memory[2], after.rate(), before.millis(0.99), after.millis(0.99))
	return err
}

const report = `# Serving

Run at commit %s.

%s, %d cores, %s, %s. Measured by ` + "`make bench-serve`" + `, with phases of %v. The load generator shares the cores with the server.

Each request has one raw record, and both servers do the preprocessing: 14 columns for an MLP with two layers of 256 units, a text of 8 to 40
words for all-MiniLM-L6-v2, a JPEG of 500 x 375 pixels for ResNet-18. Embeddings agree within 0.001, probabilities within 0.005. lockstep has its defaults; the
settings of the other server are in [peer.py](../serve/peer.py). Except for "one client", %d clients each send a request when their last one
is answered. Memory is the peak proportional set size of all processes.

| model | server | requests/s | ratio | p50, ms | p99, ms | p50 of one client, ms | CPU time per request, ms | memory, MiB |
|---|---|---:|---:|---:|---:|---:|---:|---:|
%s
## Overload

lockstep is offered ten times its capacity, whatever it answers, on up to %d connections. Requests for the table model have 500 records
here, so that the load generator can exceed the capacity. Any status but 200 and 429 would end the benchmark.

| model | capacity, requests/s | sent per s | 200 | 429 | p99 of 200, ms | peak memory in each third, MiB | requests/s afterwards | p99 before and after, ms |
|---|---:|---:|---:|---:|---:|---:|---:|---:|
%s`
