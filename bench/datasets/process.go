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

// process is a coordinator, a worker or the submit command. It tracks the resources that the process and its children
// have used, across restarts.
type process struct {
	id, role string
	dir      string // dir is the process's home directory, which holds its data and temporary files.
	args     []string

	cmd   *exec.Cmd
	ended chan struct{}

	cpu, earlierCPU float64 // These are the CPU seconds since the latest start, and those of all earlier starts.
	startCPU        float64 // startCPU is the CPU seconds used before the job was submitted.
	firstStepCPU    float64 // firstStepCPU is the CPU seconds used from the submission to the first step.
	memory, disk    int64   // These are the peak memory and disk use, in bytes.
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
		_ = cmd.Wait() // Ignore the error: the exit status is available in cmd.ProcessState.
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

// kill kills the process and its children with SIGKILL, and waits for it to exit.
func (p *process) kill() {
	if !p.running() {
		return
	}
	for _, pid := range p.pids() {
		_ = syscall.Kill(int(number(pid)), syscall.SIGKILL) // Ignore the error: the process may already have exited.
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

// sample updates the CPU time and the peak resident memory, both summed over the process and its descendants.
func (p *process) sample() {
	if !p.running() {
		p.cpu = max(p.cpu, (p.cmd.ProcessState.UserTime() + p.cmd.ProcessState.SystemTime()).Seconds())
		return
	}
	var ticks, pages int64
	for _, pid := range p.pids() {
		stat, _ := os.ReadFile("/proc/" + pid + "/stat")
		// Skip the pid and the command name, so that fields[0] is field 3 of proc_pid_stat(5).
		fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
		if len(fields) < 22 {
			continue
		}
		for _, field := range fields[11:15] { // Add the user and system time of the process and of its exited children.
			ticks += number(field)
		}
		pages += number(fields[21])
	}
	p.cpu = max(p.cpu, (time.Duration(ticks) * 10 * time.Millisecond).Seconds())
	p.memory = max(p.memory, pages*int64(os.Getpagesize()))
}

// sampleDisk updates the peak disk use of the process. Hard links count once, and deleted files count as long as they
// are open.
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
	// Ignore errors, because files are created and deleted during the walk.
	_ = filepath.WalkDir(p.dir, func(path string, _ fs.DirEntry, _ error) error {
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
