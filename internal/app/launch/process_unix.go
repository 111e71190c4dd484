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

// sendSignal signals a process, or the whole group that it leads. It ignores errors, because they may have ended.
func sendSignal(process *os.Process, grouped bool, signal syscall.Signal) {
	if grouped {
		_ = syscall.Kill(-process.Pid, signal)
	} else {
		_ = process.Signal(signal)
	}
}
