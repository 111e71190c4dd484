package e2e

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/lockstep-ml/lockstep/internal/testing/disktest"
)

// The faults of disks and processors in TestChaos.

// prepareMachines builds the program that can compute wrongly, and gives each node a small disk.
func (c *chaos) prepareMachines() {
	c.must(buildFaulty())
	for _, id := range c.nodes() {
		dir := filepath.Join(c.dir, id)
		c.must(errors.Join(os.Mkdir(dir, 0o700), syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=512m")))
		c.t.Cleanup(func() { c.must(syscall.Unmount(dir, syscall.MNT_DETACH)) })
	}
}

func (c *chaos) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *chaos) trigger(id string) string { return filepath.Join(c.dir, id+".faulty") }

// hardware causes one of four faults, at a node or, if only workers can have it, at a worker.
func (c *chaos) hardware(kind int, id, worker string, lasts time.Duration) {
	switch kind {
	case 0:
		c.kill(worker)
		files, _ := filepath.Glob(filepath.Join(c.dir, worker, "*")) // the pattern is valid
		for _, f := range files {
			c.must(os.RemoveAll(f))
		}
		c.began("replaced with an empty disk", []string{worker}, lasts/4, func() { c.launch(worker) })
	case 1:
		disktest.Corrupt(c.t, filepath.Join(c.dir, worker))
		disktest.Corrupt(c.t, filepath.Join(c.dir, "c1")) // always the same minority
		c.began("corrupt files", []string{worker}, 0, func() {})
	case 2:
		c.full(id, lasts)
	default:
		c.must(os.WriteFile(c.trigger(worker), nil, 0o600))
		c.began("wrong arithmetic", []string{worker}, lasts, func() {
			c.kill(worker)
			c.must(os.Remove(c.trigger(worker)))
			c.launch(worker)
		})
	}
}

// full fills the disk of a node.
func (c *chaos) full(id string, lasts time.Duration) {
	f, err := os.Create(filepath.Join(c.dir, id, "ballast"))
	for block := make([]byte, 1<<20); err == nil; {
		_, err = f.Write(block)
	}
	if !errors.Is(err, syscall.ENOSPC) {
		c.t.Fatal(err)
	}
	c.must(f.Close())
	c.began("full disk", []string{id}, lasts, func() { c.must(os.Remove(f.Name())) })
}

// download fails the test unless the models of all jobs have a hash, without any worker and without c1.
func (c *chaos) download(jobs []string, want string) {
	for _, id := range c.nodes() {
		if id[0] == 'w' || id == "c1" {
			c.kill(id)
		}
	}
	c.until("a leader", func() bool { return c.succeeded(jobs[0]) })
	rollbacks := 0
	for _, id := range jobs {
		path := filepath.Join(c.dir, id+".safetensors")
		_, failed := c.lockstep("download", id, "--out", path)
		model, err := os.ReadFile(path)
		if got := fmt.Sprintf("%x", sha256.Sum256(model)); got != want {
			c.t.Errorf("%s: downloaded %s, want %s: %v", id, got, want, errors.Join(failed, err))
		}
		rollbacks += len(c.job(id).Rollbacks)
	}
	c.t.Logf("%d rollbacks", rollbacks)
}
