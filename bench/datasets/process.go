//go:build linux

package main

import (
	"bytes"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// process is a daemon or the command, with what it and its children have used over all its starts.
type process struct {
	id, role string
	dir      string // its home, with its data directory and its temporary files
	args     []string

	cmd   *exec.Cmd
	ended chan struct{}

	cpu, earlierCPU float64 // seconds of this start, and of those before
	startCPU        float64 // seconds before the submission
	firstStepCPU    float64 // seconds from the submission to the first step
	memory, disk    int64   // peak bytes
}

func (p *process) start() error {
	if err := os.MkdirAll(p.dir, 0o755); err != nil {
		return err
	}
	cmd, ended := exec.Command(p.args[0], p.args[1:]...), make(chan struct{})
	cmd.Env = []string{"HOME=" + p.dir, "TMPDIR=" + p.dir}
	cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
	if err := cmd.Start(); err != nil {
		return err
	}

	p.cmd, p.ended = cmd, ended
	p.earlierCPU, p.cpu = p.earlierCPU+p.cpu, 0
	go func() {
		_ = cmd.Wait() // ProcessState has the result
		close(ended)
	}()
	return nil
}

func (p *process) running() bool {
	select {
	case <-p.ended:
		return false
	default:
		return p.cmd != nil
	}
}

// kill ends the process and its children at once.
func (p *process) kill() {
	if !p.running() {
		return
	}
	for _, pid := range p.pids() {
		_ = syscall.Kill(int(number(pid)), syscall.SIGKILL) // it may have ended
	}
	<-p.ended
}

// pids returns the ids of the process and its descendants.
func (p *process) pids() []string {
	all := []string{strconv.Itoa(p.cmd.Process.Pid)}
	for i := 0; i < len(all); i++ {
		lists, _ := filepath.Glob("/proc/" + all[i] + "/task/*/children")
		for _, list := range lists {
			children, _ := os.ReadFile(list)
			all = append(all, strings.Fields(string(children))...)
		}
	}
	return all
}

// usedCPU returns the CPU seconds since the submission.
func (p *process) usedCPU() float64 { return p.earlierCPU + p.cpu - p.startCPU }

// sample updates the CPU time, and the peak of the resident memory of all its processes together.
func (p *process) sample() {
	if !p.running() {
		p.cpu = max(p.cpu, (p.cmd.ProcessState.UserTime() + p.cmd.ProcessState.SystemTime()).Seconds())
		return
	}
	var ticks, pages int64
	for _, pid := range p.pids() {
		stat, _ := os.ReadFile("/proc/" + pid + "/stat")
		fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:])) // from the third of proc_pid_stat(5) on
		if len(fields) < 22 {
			continue
		}
		for _, field := range fields[11:15] { // with the children that have ended
			ticks += number(field)
		}
		pages += number(fields[21])
	}
	p.cpu = max(p.cpu, (time.Duration(ticks) * 10 * time.Millisecond).Seconds())
	p.memory = max(p.memory, pages*int64(os.Getpagesize()))
}

// sampleDisk updates the peak size of its files. Hard links count once, and deleted files while they are open.
func (p *process) sampleDisk() {
	var total int64
	seen := map[uint64]bool{}
	add := func(path string) {
		var s syscall.Stat_t
		if syscall.Stat(path, &s) == nil && !seen[s.Ino] {
			seen[s.Ino] = true
			total += s.Blocks * 512
		}
	}
	_ = filepath.WalkDir(p.dir, func(path string, _ fs.DirEntry, _ error) error { // files come and go
		add(path)
		return nil
	})
	for _, pid := range p.pids() {
		open, _ := filepath.Glob("/proc/" + pid + "/fd/*")
		for _, fd := range open {
			if path, _ := os.Readlink(fd); strings.HasPrefix(path, p.dir) {
				add(fd)
			}
		}
	}
	p.disk = max(p.disk, total)
}

func number(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}
