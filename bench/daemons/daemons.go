// Package daemons runs a real coordinator and real workers on one host, for benchmarks. They use TLS, and each has its
// own empty home directory, as on separate machines.
package daemons

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
)

// Machine describes where and how one daemon runs.
type Machine struct {
	Address string // Address is the IP address on which the daemon listens.
	// Prefix is a program with its arguments that runs a command on the machine, such as "ip netns exec NAME". It must
	// replace itself with that command. It may be empty.
	Prefix []string
	Env    []string // Env holds further environment variables.
	Args   []string // Args holds further flags of the daemon.
}

// Cluster is a coordinator with its workers.
type Cluster struct {
	// PIDs holds the process ID of each worker, and then that of the coordinator.
	PIDs []int

	program, dir string
	machines     []Machine
	kill         context.CancelFunc
	running      sync.WaitGroup
}

// firstPort is the port of the first machine. Machines may share an address, so each has its own port.
const firstPort = 17400

// Start starts a coordinator on the last machine and a worker on each other one, and waits until all workers have
// registered. The daemons keep their files in dir. The caller must close the cluster.
func Start(ctx context.Context, program, dir string, machines []Machine) (*Cluster, error) {
	c := &Cluster{PIDs: make([]int, len(machines)), program: program, dir: dir, machines: machines}
	ctx, c.kill = context.WithCancel(ctx)
	if err := c.start(ctx); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

func (c *Cluster) start(ctx context.Context) error {
	names := []string{"certs", "--dir", c.dir, "me"}
	for i, m := range c.machines {
		names = append(names, Name(i)+"="+m.Address)
	}
	if _, err := Output(exec.CommandContext(ctx, c.program, names...)); err != nil {
		return err
	}

	head := c.head()
	if err := c.startDaemon(ctx, head, "coordinator"); err != nil {
		return err
	}
	for i := range head {
		// Stagger the starts. Each worker measures its own speed at startup, and the batch is divided according to
		// those speeds.
		err := errors.Join(c.startDaemon(ctx, i, "worker", "--coordinators", c.listen(head)), ctxtime.Sleep(ctx, 150*time.Millisecond))
		if err != nil {
			return err
		}
	}
	_, err := c.Call(ctx, "cluster", "ready", "--workers", fmt.Sprint(head))
	return err
}

// Close kills the daemons, and waits until they have ended.
func (c *Cluster) Close() {
	c.kill()
	c.running.Wait()
}

// Name returns the name of the daemon on the machine with the given index.
func Name(machine int) string { return fmt.Sprint("m", machine) }

func (c *Cluster) head() int { return len(c.machines) - 1 }

func (c *Cluster) path(name string) string { return filepath.Join(c.dir, name) }

func (c *Cluster) listen(machine int) string {
	return fmt.Sprint(c.machines[machine].Address, ":", firstPort+machine)
}

// command returns a lockstep command that runs on the given machine. name selects its TLS certificate.
func (c *Cluster) command(ctx context.Context, machine int, name string, args ...string) *exec.Cmd {
	m := c.machines[machine]
	tls := []string{"--tls-ca", c.path("ca.pem"), "--tls-cert", c.path(name + ".pem"), "--tls-key", c.path(name + "-key.pem")}
	line := slices.Concat(m.Prefix, []string{c.program}, args, tls)
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	cmd.Env = append([]string{"PATH=" + os.Getenv("PATH"), "HOME=" + c.path("home-"+Name(machine)), "TMPDIR=" + c.dir, "HF_HUB_OFFLINE=1"}, m.Env...)
	return cmd
}

func (c *Cluster) startDaemon(ctx context.Context, machine int, args ...string) error {
	name := Name(machine)
	args = append(args, "--id", name, "--listen", c.listen(machine), "--data-dir", c.path(name), "--log-level=error")
	cmd := c.command(ctx, machine, name, append(args, c.machines[machine].Args...)...)
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		return err
	}
	c.running.Go(func() { _ = cmd.Wait() }) // Ignore the error, because the process always ends by being killed.
	c.PIDs[machine] = cmd.Process.Pid
	return nil
}

// Call runs a client command on the coordinator's machine, with a user's certificate, and returns its standard output.
func (c *Cluster) Call(ctx context.Context, args ...string) ([]byte, error) {
	return Output(c.command(ctx, c.head(), "me", append(args, "--coordinators", c.listen(c.head()))...))
}

// Submit runs `lockstep submit` with the given arguments, for a job that needs all workers. It returns the job's ID.
func (c *Cluster) Submit(ctx context.Context, args ...string) (id string, err error) {
	out, err := c.Call(ctx, slices.Concat([]string{"submit", "--json", "--set", fmt.Sprint("workers.min=", c.head())}, args)...)
	if err != nil {
		return "", err
	}
	var submitted struct{ Job string }
	err = json.Unmarshal(out, &submitted)
	return submitted.Job, err
}

// Await waits until a job has succeeded, and returns the SHA-256 of its model.
func (c *Cluster) Await(ctx context.Context, id string) (sha256 string, err error) {
	out, err := c.Call(ctx, "watch", id, "--json", "--reconnect-timeout", "1m")
	if err != nil {
		return "", err
	}
	var last struct {
		Job struct {
			SHA256 string `json:"weights_sha256"`
		}
	}
	out = bytes.TrimSpace(out)
	err = json.Unmarshal(out[bytes.LastIndexByte(out, '\n')+1:], &last)
	return last.Job.SHA256, err
}

// Output runs a command, and returns its standard output. The error includes the command's messages.
func Output(cmd *exec.Cmd) ([]byte, error) {
	var messages strings.Builder
	cmd.Stderr = &messages
	out, err := cmd.Output()
	if err != nil {
		return out, fmt.Errorf("%s: %w\n%s", cmd, err, &messages)
	}
	return out, nil
}
