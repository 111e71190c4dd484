//go:build linux

package main

import (
	"context"
	"errors"
	"os"

	"github.com/lockstep-ml/lockstep/bench/daemons"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
)

// bedCluster holds the coordinator and the workers on a test bed. Only the coordinator's machine has the pretrained models.
type bedCluster struct {
	*bed
	*daemons.Cluster
}

// startDaemons starts the coordinator and the workers, and waits until all workers have registered. The processes are
// killed when ctx is canceled.
func startDaemons(ctx context.Context, b *bed, program string) (*bedCluster, error) {
	d, machines := &bedCluster{bed: b}, make([]daemons.Machine, b.workers()+1)
	for i := range machines {
		h := b.net.Hosts[i]
		machines[i] = daemons.Machine{Address: h.Address, Prefix: []string{"ip", "netns", "exec", h.Namespace}, Env: []string{"GOMAXPROCS=2"},
			Args: []string{"--threads=1", "--step-timeout=1h", "--audit", d.audit(i)}}
	}
	head := &machines[b.workers()]
	head.Env = append(head.Env, "HF_HUB_CACHE="+hub.ConfigFromEnv(os.Getenv).CacheDir)
	head.Args = []string{"--worker-ttl=3m", "--stall-timeout=1h"}

	var err error
	if d.Cluster, err = daemons.Start(ctx, program, b.dir, machines); err != nil {
		return nil, err
	}
	for i, pid := range d.PIDs {
		err = errors.Join(err, b.groups[i].Add(pid))
	}
	return d, err
}

func (d *bedCluster) audit(worker int) string { return d.path(daemons.Name(worker) + ".audit") }

// submit submits a job for all workers, and returns its id. It uploads the files, because the workers would otherwise
// read them from the disk that all machines of the test bed share.
func (d *bedCluster) submit(ctx context.Context, j *prepare.Job) (id string, err error) {
	if err := os.WriteFile(d.path("job.yaml"), j.Spec.Canonical(), 0o644); err != nil {
		return "", err
	}
	return d.Submit(ctx, d.path("job.yaml"), "--data-root", j.Root, "--upload", "always")
}
