//go:build linux

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
)

// daemons holds the coordinator and worker processes on a test bed. They use TLS, and only the coordinator's machine
// has the pretrained models.
type daemons struct {
	*bed
	program string
	pids    []int // pids holds the process id on each host.
}

const port = ":7400"

// startDaemons starts the coordinator and the workers, and waits until all workers have registered. The processes are
// killed when ctx is canceled.
func startDaemons(ctx context.Context, b *bed, program string) (*daemons, error) {
	d, head := &daemons{bed: b, program: program, pids: make([]int, len(b.groups))}, b.workers()
	names := []string{"certs", "--dir", b.dir, "me"}
	for i := range b.net.Hosts {
		names = append(names, id(i)+"="+b.address(i))
	}
	if _, err := output(exec.CommandContext(ctx, program, names...)); err != nil {
		return nil, err
	}
	if err := d.start(ctx, head, "coordinator", "--worker-ttl=3m", "--stall-timeout=1h"); err != nil {
		return nil, err
	}
	for i := range head {
		err := d.start(ctx, i, "worker", "--threads=1", "--step-timeout=1h", "--audit", d.audit(i), "--coordinators", b.address(head)+port)
		// Stagger the starts. Each worker measures its own speed at startup, and the batch is divided according to
		// those speeds.
		if err = errors.Join(err, ctxtime.Sleep(ctx, 150*time.Millisecond)); err != nil {
			return nil, err
		}
	}
	for {
		nodes, err := output(d.client(ctx, "nodes", "--json"))
		registered := 0
		for registered < head && bytes.Contains(nodes, fmt.Appendf(nil, "%q", id(registered))) {
			registered++
		}
		if registered == head {
			return d, nil
		}
		if ended := ctxtime.Sleep(ctx, 200*time.Millisecond); ended != nil {
			return nil, errors.Join(fmt.Errorf("worker %s has not registered: %w", id(registered), ended), err)
		}
	}
}

func id(host int) string { return fmt.Sprint("m", host) }

func (d *daemons) audit(worker int) string { return d.path(id(worker) + ".audit") }

// command returns a lockstep command that runs on the given host with an empty home directory. name selects its TLS
// certificate.
func (d *daemons) command(ctx context.Context, host int, name string, args ...string) *exec.Cmd {
	tls := []string{"--tls-ca", d.path("ca.pem"), "--tls-cert", d.path(name + ".pem"), "--tls-key", d.path(name + "-key.pem")}
	cmd, home := d.net.Hosts[host].Command(ctx, d.program, slices.Concat(args, tls)...), d.path("home-"+id(host))
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + home, "TMPDIR=" + d.dir, "HF_HUB_OFFLINE=1", "GOMAXPROCS=2"}
	if host == d.workers() {
		cmd.Env = append(cmd.Env, "HF_HOME="+hubCache())
	}
	return cmd
}

// hubCache returns the folder into which this program downloads pretrained models.
func hubCache() string {
	if dir := os.Getenv("HF_HOME"); dir != "" {
		return dir
	}
	return os.ExpandEnv("$HOME/.cache/huggingface")
}

func (d *daemons) start(ctx context.Context, host int, args ...string) error {
	cmd := d.command(ctx, host, id(host), append(args, "--id", id(host), "--listen", d.address(host)+port, "--data-dir", d.path(id(host)), "--log-level=error")...)
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		return err
	}
	go func() { _ = cmd.Wait() }() // Ignore the error, because the process always ends by being killed.
	d.pids[host] = cmd.Process.Pid
	return d.groups[host].Add(cmd.Process.Pid)
}

// client returns a lockstep client command that runs on the coordinator's machine, with the user's certificate.
func (d *daemons) client(ctx context.Context, args ...string) *exec.Cmd {
	return d.command(ctx, d.workers(), "me", append(args, "--coordinators", d.address(d.workers())+port)...)
}

// submit submits a job for all workers, and returns its id. It uploads the files, because the workers would otherwise
// read them from the disk that all machines of the test bed share.
func (d *daemons) submit(ctx context.Context, j *prepare.Job) (id string, err error) {
	if err := os.WriteFile(d.path("job.yaml"), j.Spec.Canonical(), 0o644); err != nil {
		return "", err
	}
	out, err := output(d.client(ctx, "submit", d.path("job.yaml"), "--data-root", j.Root, "--upload", "always", "--json",
		"--set", fmt.Sprint("workers.min=", d.workers())))
	if err != nil {
		return "", err
	}
	var submitted struct{ Job string }
	err = json.Unmarshal(out, &submitted)
	return submitted.Job, err
}

// await waits until a job has succeeded, and returns the SHA-256 of its model.
func (d *daemons) await(ctx context.Context, id string) (sha256 string, err error) {
	out, err := output(d.client(ctx, "watch", id, "--json", "--reconnect-timeout", "1m"))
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
