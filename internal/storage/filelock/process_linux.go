package filelock

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
)

func thisProcess() process {
	p := process{Boot: boot(), PID: os.Getpid()}
	p.Host, _ = os.Hostname()
	_, p.Started = procStat(p.PID)
	return p
}

func boot() string {
	id, err1 := os.ReadFile("/proc/sys/kernel/random/boot_id")
	namespace, err2 := os.Readlink("/proc/self/ns/pid")
	if err1 != nil || err2 != nil {
		return ""
	}
	return strings.TrimSpace(string(id)) + " " + namespace
}

// procStat returns the state and the start time of a process. Both are empty if the process is not visible in /proc.
func procStat(pid int) (state, started string) {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	// Skip the command name in parentheses, which may contain spaces.
	fields := strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:]))
	if len(fields) < 20 {
		return "", ""
	}
	return fields[0], fields[19]
}

func (p process) state() liveness {
	if p.Boot == "" || p.Boot != boot() || p.PID <= 0 {
		return unknown
	}
	switch state, started := procStat(p.PID); {
	case errors.Is(syscall.Kill(p.PID, 0), syscall.ESRCH):
		return ended
	// A missing or different start time does not prove that the holder has exited. /proc may hide the process, or may
	// belong to another PID namespace.
	case started == "" || started != p.Started:
		return unknown
	case state == "Z":
		return ended
	}
	return running
}
