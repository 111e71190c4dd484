//go:build unix && !linux

package launch

import "syscall"

// childAttributes returns the attributes for a child process. If grouped is true, the child gets its own process group.
func childAttributes(grouped bool) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: grouped}
}
