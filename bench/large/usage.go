//go:build linux

package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// runWatched runs cmd, and returns the peak resident memory of the process and its descendants, in bytes.
func runWatched(cmd *exec.Cmd) (peak float64, err error) {
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	done := make(chan error, 1)
	go func() { done <- cmd.Wait() }()
	for {
		select {
		case err := <-done:
			return peak, err
		case <-time.After(200 * time.Millisecond): // Sample infrequently, because sampling takes CPU time from the job.
		}
		// Also read each process's own high-water mark, which catches short peaks between two samples.
		now, above := 0.0, 0.0
		for _, pid := range family(fmt.Sprint(cmd.Process.Pid)) {
			resident := status(pid, "VmRSS")
			now, above = now+resident, max(above, status(pid, "VmHWM"))
		}
		peak = max(peak, now, above)
	}
}

// family returns the ids of a process and all of its descendants.
func family(pid string) []string {
	all := []string{pid}
	lists, _ := filepath.Glob("/proc/" + pid + "/task/*/children")
	for _, list := range lists {
		children, _ := os.ReadFile(list) // Ignore the error: the thread may have exited.
		for _, child := range strings.Fields(string(children)) {
			all = append(all, family(child)...)
		}
	}
	return all
}

// status returns a memory field of /proc/PID/status in bytes, or 0 if the process has exited.
func status(pid, field string) (bytes float64) {
	text, _ := os.ReadFile("/proc/" + pid + "/status")
	if _, rest, ok := strings.Cut(string(text), field+":"); ok {
		fmt.Sscan(rest, &bytes)
	}
	return bytes * 1024
}

// busySeconds returns the CPU time that the whole machine has used since boot, including time stolen by the hypervisor.
func busySeconds() float64 {
	text, _ := os.ReadFile("/proc/stat")
	var user, nice, system, idle, waiting, irq, softIRQ, stolen float64 // in hundredths of a second
	fmt.Sscan(strings.TrimPrefix(string(text), "cpu"), &user, &nice, &system, &idle, &waiting, &irq, &softIRQ, &stolen)
	return (user + nice + system + irq + softIRQ + stolen) / 100
}

// diskUse returns the disk space used by the files at or below path, in bytes. Hard links count once.
func diskUse(path string) float64 { return newFiles(path, map[string]bool{}) }

// newFiles is like diskUse, but skips the files whose paths are already in the given set. It adds the paths of the
// other files to that set.
func newFiles(top string, known map[string]bool) (bytes float64) {
	inodes := map[uint64]bool{}
	_ = filepath.Walk(top, func(path string, info os.FileInfo, err error) error {
		if err != nil { // The file was deleted during the walk.
			return nil
		}
		s := info.Sys().(*syscall.Stat_t)
		if !inodes[s.Ino] && !known[path] {
			bytes += float64(s.Blocks * 512)
		}
		inodes[s.Ino], known[path] = true, true
		return nil
	})
	return bytes
}
