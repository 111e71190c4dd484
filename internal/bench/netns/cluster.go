package netns

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
)

// OnCore is Command for a program that may use only one core.
func (h Host) OnCore(ctx context.Context, core int, command ...string) *exec.Cmd {
	return h.Command(ctx, "taskset", append([]string{"-c", strconv.Itoa(core)}, command...)...)
}

// Limit bounds the bits per second that the host sends.
func (h Host) Limit(rate float64) error {
	return ip("netns", "exec", h.Namespace, "tc", "qdisc", "add", "dev", Interface, "root", "tbf", "rate", fmt.Sprintf("%.0fbit", rate), "burst", "8k", "latency", "200ms")
}

// Cluster is a coordinator on the switch of a network, and workers with one core each on its first hosts.
type Cluster struct {
	program, dir string
	tls          bool
	hub          Host
	daemons      []*exec.Cmd
}

// StartCluster starts a cluster of the program lockstep, with or without TLS. It cannot download models. The caller must close it.
func (n *Network) StartCluster(ctx context.Context, program string, workers int, tls bool) (*Cluster, error) {
	dir, err := os.MkdirTemp("", "lockstep-bench-")
	if err != nil {
		return nil, err
	}
	c := &Cluster{program: program, dir: dir, tls: tls, hub: n.Switch}
	names := []string{"certs", "--dir", dir, "me", "c1=" + c.hub.Address}
	daemons := []*exec.Cmd{c.hub.Command(ctx, program, c.daemon("c1", "coordinator", "--listen", c.address())...)}
	for i, host := range n.Hosts[:workers] {
		id := fmt.Sprint("w", i)
		names = append(names, id+"="+host.Address)
		daemons = append(daemons, host.OnCore(ctx, i, c.daemon(id, program, "worker", "--threads", "1", "--listen", host.Address+":7500", "--coordinators", c.address())...))
	}
	if out, err := exec.CommandContext(ctx, program, names...).CombinedOutput(); err != nil {
		return nil, errors.Join(fmt.Errorf("%s certs: %w: %s", program, err, out), c.Close())
	}
	for _, d := range daemons {
		d.Stderr, d.Env = os.Stderr, append(d.Environ(), "HF_HUB_OFFLINE=1")
		if err := d.Start(); err != nil {
			return nil, errors.Join(err, c.Close())
		}
		c.daemons = append(c.daemons, d)
	}
	return c, nil
}

func (c *Cluster) address() string { return c.hub.Address + ":7400" }

func (c *Cluster) daemon(id string, args ...string) []string {
	if !c.tls {
		args = append(args, "--insecure")
	}
	return slices.Concat(args, c.certificate(id), []string{"--id", id, "--data-dir", filepath.Join(c.dir, id), "--log-level", "error"})
}

func (c *Cluster) certificate(id string) []string {
	if !c.tls {
		return nil
	}
	return []string{"--tls-ca", filepath.Join(c.dir, "ca.pem"), "--tls-cert", filepath.Join(c.dir, id+".pem"), "--tls-key", filepath.Join(c.dir, id+"-key.pem")}
}

// Client runs a command of lockstep against the cluster, and returns its standard output.
func (c *Cluster) Client(ctx context.Context, args ...string) ([]byte, error) {
	cmd := c.hub.Command(ctx, c.program, slices.Concat(args, c.certificate("me"), []string{"-c", c.address()})...)
	cmd.Env = append(cmd.Environ(), "HF_HUB_OFFLINE=1")
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%s: %w: %s", cmd, err, exit.Stderr)
	}
	return out, err
}

// Path returns a path in a temporary folder that Close removes.
func (c *Cluster) Path(name string) string { return filepath.Join(c.dir, name) }

// Close kills the processes, and removes their data.
func (c *Cluster) Close() error {
	for _, d := range c.daemons {
		_ = d.Process.Kill() // it may have ended
		_ = d.Wait()
	}
	return os.RemoveAll(c.dir)
}
