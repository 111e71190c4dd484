package remedy_test

import (
	"os/exec"
	"syscall"
)

// shell gives cmd.exe a line as it is. With /s, it removes only the outer quotes.
func shell(line string) *exec.Cmd {
	cmd := exec.Command("cmd.exe")
	cmd.SysProcAttr = &syscall.SysProcAttr{CmdLine: `cmd.exe /d /s /c "` + line + `"`}
	return cmd
}
