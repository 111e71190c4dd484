//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// cluster is the local cluster of coordinator and worker processes that the benchmark measures.
type cluster struct {
	settings
	dir          string
	addresses    []string // addresses holds the coordinators' addresses.
	all, workers []*process
}

// start starts the coordinators and four workers, and waits until the workers have registered. cache is the size of
// each worker's shard cache in bytes.
func (c *cluster) start(ctx context.Context, cache int64) error {
	var peers []string
	for i := range c.coordinators {
		free, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		c.addresses = append(c.addresses, free.Addr().String())
		peers = append(peers, fmt.Sprintf("c%d=%s", i+1, free.Addr()))
		free.Close()
	}
	empty := filepath.Join(c.dir, "empty")
	if err := os.Mkdir(empty, 0o755); err != nil {
		return err
	}

	daemon := func(id, role string, args ...string) *process {
		return c.add(id, role, append(args, "--id", id, "--data-dir", filepath.Join(c.dir, id, "data"), "--data-roots", empty, "--log-level=error")...)
	}
	for i, address := range c.addresses {
		daemon(fmt.Sprint("c", i+1), "follower", "coordinator", "--listen", address, "--peers", strings.Join(peers, ","), "--worker-ttl=15s")
	}
	for i := range 4 {
		c.workers = append(c.workers, daemon(fmt.Sprint("w", i+1), "workers", "worker", c.flag(), "--listen=127.0.0.1:0", "--threads=1",
			"--audit", c.audit(), fmt.Sprintf("--shard-cache=%f", float64(cache)/(1<<30))))
	}
	for _, p := range c.all {
		if err := p.start(); err != nil {
			return err
		}
	}

	if out, err := exec.CommandContext(ctx, c.program, "cluster", "ready", "--workers=4", c.flag()).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

func (c *cluster) add(id, role string, args ...string) *process {
	p := &process{id: id, role: role, dir: filepath.Join(c.dir, id), args: slices.Concat([]string{c.program}, args)}
	c.all = append(c.all, p)
	return p
}

func (c *cluster) flag() string { return "--coordinators=" + strings.Join(c.addresses, ",") }

// audit returns the path of the audit log in which all workers record their steps.
func (c *cluster) audit() string { return filepath.Join(c.dir, "audit") }

func (c *cluster) leader(ctx context.Context) (*process, error) {
	asking, err := client.New(client.Config{Coordinators: c.addresses})
	if err != nil {
		return nil, err
	}
	defer asking.Close()

	nodes, err := asking.Nodes(ctx)
	for _, n := range nodes.GetCoordinators() {
		if n.Leader {
			return c.all[slices.IndexFunc(c.all, func(p *process) bool { return p.id == n.Id })], nil
		}
	}
	return nil, errors.Join(errors.New("no coordinator leads"), err)
}

// stuck returns an error if the job is waiting because it has lost its workers. That happens, for example, if the
// workers' shard caches are too small.
func (c *cluster) stuck(ctx context.Context) error {
	asking, err := client.New(client.Config{Coordinators: c.addresses})
	if err != nil {
		return err
	}
	defer asking.Close()

	// Ignore the error: the submit command reports it if the coordinators are down.
	if jobs, _ := asking.Jobs(ctx); len(jobs) > 0 && jobs[0].State == pb.JobState_JOB_STATE_WAITING {
		return errors.New("the job waits: " + jobs[0].Reason)
	}
	return nil
}

func (c *cluster) stop() {
	for _, p := range slices.Backward(c.all) {
		p.kill()
	}
}
