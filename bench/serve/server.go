package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// server is a running server process.
type server struct {
	cmd     *exec.Cmd
	ended   chan struct{}
	address string
	first   []byte // first is the server's response to the workload's first request.
}

func (b *bench) startLockstep(ctx context.Context, w workload) (*server, error) {
	return start(ctx, w, func(port string) *exec.Cmd {
		return exec.Command(b.lockstep, "serve", w.model, "--listen", "127.0.0.1:"+port)
	})
}

func (b *bench) startPeer(ctx context.Context, w workload) (*server, error) {
	s, err := start(ctx, w, func(port string) *exec.Cmd {
		cmd := exec.Command(b.python, "-B", "-m", "uvicorn", "peer:app", "--app-dir", "bench/serve", "--host", "127.0.0.1", "--port", port,
			"--workers", strconv.Itoa(runtime.NumCPU()), "--loop", "uvloop", "--http", "httptools", "--timeout-keep-alive", "300",
			"--timeout-worker-healthcheck", "300", "--no-access-log", "--no-proxy-headers", "--no-server-header", "--no-date-header", "--log-level", "warning")
		cmd.Env = append(os.Environ(), "PEER_MODEL="+w.id, "PEER_DIR="+b.dir, "OMP_NUM_THREADS=1", "TOKENIZERS_PARALLELISM=false")
		return cmd
	})
	if err == nil {
		time.Sleep(b.phase / 4) // Give uvicorn's other worker processes time to start.
	}
	return s, err
}

// start runs a server on a free port, and waits for its first answer.
func start(ctx context.Context, w workload, command func(port string) *exec.Cmd) (*server, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	s := &server{cmd: command(strconv.Itoa(l.Addr().(*net.TCPAddr).Port)), ended: make(chan struct{}), address: l.Addr().String()}
	s.cmd.Stderr = os.Stderr
	if err := errors.Join(l.Close(), s.cmd.Start()); err != nil {
		return nil, err
	}
	go func() { _ = s.cmd.Wait(); close(s.ended) }() // Ignore the error, because the server prints its own errors.
	for timeout := time.After(10 * time.Minute); ; {
		select {
		case <-s.ended:
			return nil, fmt.Errorf("%s has ended", s.cmd)
		case <-timeout:
			err = errors.New("the server does not listen")
		case <-ctx.Done():
			err = ctx.Err()
		case <-time.After(100 * time.Millisecond):
			c, refused := dial(s.address)
			if refused != nil {
				continue
			}
			var answer bytes.Buffer
			_, err = c.post(w.bodies[0], &answer)
			s.first, err = answer.Bytes(), errors.Join(err, c.Close())
		}
		if err != nil {
			s.stop()
		}
		return s, err
	}
}

func (s *server) stop() {
	_ = s.cmd.Process.Signal(os.Interrupt) // Ignore the error: the process may already have exited.
	<-s.ended
}

// usage returns the CPU time of the server with its children, and their proportional set size in MiB.
func (s *server) usage() (cpu time.Duration, memory int) {
	proc := func(pid, name string) string {
		// Ignore the error, so that a process that has exited counts as 0.
		text, _ := os.ReadFile(filepath.Join("/proc", pid, name))
		return string(text)
	}
	field := func(text, after string, i int) (n int) {
		if _, rest, ok := strings.Cut(text, after); ok {
			n, _ = strconv.Atoi(strings.Fields(rest)[i])
		}
		return n
	}
	parent := strconv.Itoa(s.cmd.Process.Pid)
	for _, pid := range append(strings.Fields(proc(parent, "task/"+parent+"/children")), parent) {
		stat := proc(pid, "stat")
		cpu += time.Duration(field(stat, ") ", 11)+field(stat, ") ", 12)) * 10 * time.Millisecond
		memory += field(proc(pid, "smaps_rollup"), "\nPss:", 0)
	}
	return cpu, memory >> 10
}

// watchMemory starts to sample the server's memory for n consecutive periods. The returned function waits until they
// are over, and returns the peak of each period in MiB.
func (s *server) watchMemory(period time.Duration, n int) func() []int {
	peaks, began := make([]int, n), time.Now()
	var sampling sync.WaitGroup
	sampling.Go(func() {
		for i := range peaks {
			for more := true; more; more = time.Since(began) < time.Duration(i+1)*period {
				time.Sleep(period / 8)
				_, memory := s.usage()
				peaks[i] = max(peaks[i], memory)
			}
		}
	})
	return func() []int { sampling.Wait(); return peaks }
}

// agree returns an error unless the responses of the two servers hold nearly the same prediction.
func agree(ours, theirs []byte) error {
	var a, b struct {
		Predictions [1]struct {
			Probability float64
			Values      []float64
		}
	}
	if err := errors.Join(json.Unmarshal(ours, &a), json.Unmarshal(theirs, &b)); err != nil {
		return err
	}
	x, y := a.Predictions[0], b.Predictions[0]
	near := func(x, y float64) bool { return math.Abs(x-y) < 1e-3 }
	// Probabilities get a larger tolerance, because the two JPEG decoders produce slightly different pixels.
	if !slices.EqualFunc(x.Values, y.Values, near) || math.Abs(x.Probability-y.Probability) > 5e-3 {
		return fmt.Errorf("the answers differ: %.300s and %.300s", ours, theirs)
	}
	return nil
}
