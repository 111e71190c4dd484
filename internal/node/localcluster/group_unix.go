//go:build unix

package localcluster

import "syscall"

// ownGroup starts a process in a group of its own, so that the terminal's Ctrl-C does
// not reach it.
func ownGroup() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
