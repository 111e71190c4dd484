//go:build unix && !linux

package launch

import "syscall"

// childAttributes optionally starts a process in a process group of its own.
func childAttributes(grouped bool) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: grouped}
}
