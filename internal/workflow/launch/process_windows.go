package launch

import (
	"os"
	"syscall"
)

// hasTerminal is always true on Windows, where Ctrl-C is the only signal and comes from the console.
func hasTerminal() bool { return true }

// childAttributes returns the attributes for a child process. If grouped is true, the child gets its own process group,
// so that Ctrl-C does not reach it.
func childAttributes(grouped bool) *syscall.SysProcAttr {
	if grouped {
		return &syscall.SysProcAttr{CreationFlags: syscall.CREATE_NEW_PROCESS_GROUP}
	}
	return nil
}

// sendSignal kills the process, because Windows has no gentler signal to send.
func sendSignal(process *os.Process, _ bool, _ syscall.Signal) { _ = process.Kill() }
