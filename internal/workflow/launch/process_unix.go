//go:build unix

package launch

import (
	"os"
	"syscall"
)

// hasTerminal reports whether this process has a controlling terminal.
func hasTerminal() bool {
	terminal, err := os.Open("/dev/tty")
	return err == nil && terminal.Close() == nil
}

// sendSignal sends a signal to a process or, if grouped is true, to its whole process group. It ignores errors, because
// the processes may already have exited.
func sendSignal(process *os.Process, grouped bool, signal syscall.Signal) {
	if grouped {
		_ = syscall.Kill(-process.Pid, signal)
	} else {
		_ = process.Signal(signal)
	}
}
