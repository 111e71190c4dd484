//go:build unix

package remedy_test

import "os/exec"

func shell(line string) *exec.Cmd { return exec.Command("sh", "-c", line) }
