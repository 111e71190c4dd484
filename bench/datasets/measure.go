//go:build linux

package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
)

const sampleEvery = 200 * time.Millisecond

// result holds the time from the submission to each stage of the job, and the hash of the trained model.
type result struct {
	preparing, firstStep, end time.Duration
	hash                      [sha256.Size]byte
}

// measure submits the job, and samples the resource use of all processes until the submit command has written the
// model.
func (c *cluster) measure(ctx context.Context) (r result, err error) {
	for _, p := range c.all {
		p.sample()
		p.startCPU = p.cpu
	}
	model := filepath.Join(c.dir, "model.safetensors")
	submit := c.add("submit", "submit", "submit", filepath.Join(c.dir, "job", "job.yaml"), "--out", model, c.flag())
	if err := submit.start(); err != nil {
		return r, err
	}

	began, killed := time.Now(), 0
	var diskDue time.Time
	var waits error
	minutes := time.Tick(time.Minute)
	for running := true; running; {
		if err := ctxtime.Sleep(ctx, sampleEvery); err != nil {
			return r, err
		}
		running, r.end = submit.running(), time.Since(began)
		for _, p := range c.all {
			p.sample()
			if p != submit && !p.running() {
				return r, fmt.Errorf("%s has ended: %s", p.id, p.cmd.ProcessState)
			}
		}
		if now := time.Now(); now.After(diskDue) || !running {
			for _, p := range c.all {
				p.sampleDisk()
			}
			diskDue = now.Add(50 * time.Since(now)) // Walking many files is slow, so spend only about 2 % of the time on it.
		}
		if err := c.noteStage(&r); err != nil {
			return r, err
		}
		select {
		case <-minutes:
			waited := waits != nil
			waits = c.stuck(ctx)
			if waited && waits != nil {
				return r, waits
			}
		default:
		}
		if c.kill > 0 && killed < 2 && r.preparing > 0 && r.end >= r.preparing+time.Duration(killed+1)*c.kill {
			if err := c.killOne(ctx, killed == 1); err != nil {
				return r, err
			}
			killed++
		}
	}

	if c.kill > 0 && killed < 2 && submit.cmd.ProcessState.Success() {
		return r, errTooLate
	}
	file, err := os.ReadFile(model)
	if err != nil {
		return r, fmt.Errorf("submit wrote no model: %s", submit.cmd.ProcessState)
	}
	r.hash = sha256.Sum256(file)
	leader, err := c.leader(ctx)
	if err == nil && leader.role == "follower" {
		leader.role = "leader"
	}
	return r, err
}

// hasChild reports whether a coordinator or worker has a child process, which means that it is preparing data.
func hasChild(p *process) bool { return len(p.pids()) > 1 }

// noteStage records when the workers start to prepare the data, and when they finish their first step.
func (c *cluster) noteStage(r *result) error {
	if r.firstStep > 0 {
		return nil
	}
	if steps, _ := os.ReadFile(c.audit()); bytes.Contains(steps, []byte(`"committed"`)) {
		r.firstStep = r.end
		for _, p := range c.all {
			p.firstStepCPU = p.usedCPU()
		}
	}
	if r.preparing == 0 && slices.ContainsFunc(c.workers, hasChild) {
		r.preparing = r.end
		log.Printf("workers prepare data after %.1f s", r.preparing.Seconds())
		if c.deleteSent {
			return os.RemoveAll(filepath.Join(c.dir, "job", "data"))
		}
	}
	return nil
}

var errTooLate = errors.New("the preparation ended before a worker and the leader were killed; lower --kill")

// killOne kills and restarts one process. If the argument leads is true, that process is the leading coordinator.
// Otherwise it is a worker that is preparing data.
func (c *cluster) killOne(ctx context.Context, leads bool) error {
	leader, err := c.leader(ctx)
	if err != nil {
		return err
	}
	if !hasChild(leader) {
		return errTooLate
	}
	victim := c.workers[max(slices.IndexFunc(c.workers, hasChild), 0)]
	if leads {
		victim, leader.role = leader, "killed leader"
	}

	log.Printf("killing %s", victim.id)
	victim.kill()
	if leads && c.coordinators > 1 {
		if _, err := c.leader(ctx); err != nil { // This call blocks until another coordinator has become the leader.
			return err
		}
	}
	return victim.start()
}

// print writes a table row for the whole run, and one for each role of a process, such as worker. A role's row shows
// the total CPU time of its processes, and their highest peaks of memory and disk use.
func (c *cluster) print(d dataset, r result) error {
	version, err := exec.Command(c.program, "version").Output()
	if err != nil {
		return err
	}
	if c.header {
		fmt.Println("| data | release | first step, s | 50 steps, s | model | role | CPU s to the first step | CPU s in all | peak memory, MB | peak disk, MB |")
		fmt.Println("|---|---|---:|---:|---|---|---:|---:|---:|---:|")
	}

	var rows strings.Builder
	var total process
	for _, role := range []string{"submit", "killed leader", "leader", "follower", "workers"} {
		var sum process
		for _, p := range c.all {
			if p.role == role {
				sum.firstStepCPU, sum.cpu = sum.firstStepCPU+p.firstStepCPU, sum.cpu+p.usedCPU()
				sum.memory, sum.disk = max(sum.memory, p.memory), max(sum.disk, p.disk)
			}
		}
		if sum.memory > 0 {
			fmt.Fprintf(&rows, "| | | | | | %s | %.1f | %.1f | %d | %d |\n", role, sum.firstStepCPU, sum.cpu, sum.memory/1e6, sum.disk/1e6)
		}
		total.firstStepCPU, total.cpu = total.firstStepCPU+sum.firstStepCPU, total.cpu+sum.cpu
	}
	fmt.Printf("| %s (%s) | %s | %.1f | %.1f | `%x` | all | %.1f | %.1f | | |\n%s", d.title, c.layout, strings.Trim(strings.Fields(string(version))[1], ","),
		r.firstStep.Seconds(), r.end.Seconds(), r.hash[:4], total.firstStepCPU, total.cpu, &rows)
	return nil
}
