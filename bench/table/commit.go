package table

import (
	_ "embed"
	"os/exec"
	"strings"
)

// commitScript is shared with the benchmarks in Python and shell.
//
//go:embed commit.sh
var commitScript string

// Revision returns the commit of the clone around the working directory, or "unknown". Every page of results names it.
func Revision() string {
	out, err := exec.Command("sh", "-c", commitScript).Output()
	if err != nil {
		return "unknown"
	}
	return strings.TrimSpace(string(out))
}
