//go:build linux

package main

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"time"
)

// runWithSignals runs a Go program, and keeps sending its threads SIGURG, which Go handles and ignores.
func runWithSignals(cmd *exec.Cmd) error {
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stdout
	if err := cmd.Start(); err != nil {
		return err
	}
	ended, sent := make(chan error, 1), 0
	go func() { ended <- cmd.Wait() }()
	for len(ended) == 0 {
		// Ignore the error: the process may have just exited.
		threads, _ := os.ReadDir(fmt.Sprintf("/proc/%d/task", cmd.Process.Pid))
		for i := 0; i < 20*len(threads) && len(ended) == 0; i++ {
			id, err := strconv.Atoi(threads[i%len(threads)].Name())
			if err == nil && syscall.Tgkill(cmd.Process.Pid, id, syscall.SIGURG) == nil {
				sent++
			}
			time.Sleep(time.Millisecond)
		}
	}
	fmt.Println("sent", sent, "signals")
	return <-ended
}
