//go:build !linux

package filelock

import "os"

func thisProcess() process {
	host, _ := os.Hostname()
	return process{Host: host, PID: os.Getpid()}
}

// state proves nothing here, so only the age of a lease counts.
func (process) state() liveness { return unknown }
