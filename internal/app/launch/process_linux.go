package launch

import "syscall"

// childAttributes starts a process that gets SIGTERM if this one is killed, optionally in a process group of its own.
func childAttributes(grouped bool) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: grouped, Pdeathsig: syscall.SIGTERM}
}
