package launch

import "syscall"

// childAttributes returns the attributes for a child process that gets SIGTERM if this process dies. If grouped is
// true, the child gets its own process group.
func childAttributes(grouped bool) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: grouped, Pdeathsig: syscall.SIGTERM}
}
