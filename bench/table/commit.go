package table

import (
	_ "embed"
	"os/exec"
	"strings"
)

// commitScript prints the current git commit. The Python and shell benchmarks use the same script.
//
//go:embed commit.sh
var commitScript string

// Revision returns the commit of the git repository that contains the working directory, or "unknown". It identifies
// the build in recorded measurements.
func Revision() string {
	out, err := exec.Command("sh", "-c", commitScript).Output()
	if err != nil {
		return "unknown"
	}
	return strings.TrimSpace(string(out))
}
