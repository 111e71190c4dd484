//go:build !linux

package filelock

import "os"

func thisProcess() process {
	host, _ := os.Hostname()
	return process{Host: host, PID: os.Getpid()}
}

// state always returns unknown on this platform, so a lease is judged only by its heartbeat.
func (process) state() liveness { return unknown }
