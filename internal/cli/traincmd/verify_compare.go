package traincmd

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/internal/workflow/verify"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// maxShownSettings is the maximum number of differing settings that are printed without --json.
const maxShownSettings = 20

// compareModels implements `lockstep verify` with two model files, which compares their tensors and jobs.
func compareModels(cmd *cobra.Command, r job.Reader, a, b string, asJSON bool) error {
	for _, flag := range []string{"show", "data-only", "set", "base"} {
		if cmd.Flags().Changed(flag) {
			return usererr.Usage(fmt.Errorf("--%s only applies when verifying one model; remove it to compare two models", flag))
		}
	}

	c, err := verify.Compare(r, a, b)
	if err != nil {
		return err
	}
	if asJSON {
		return cmp.Or(display.JSONLine(cmd.OutOrStdout(), c), c.Err())
	}
	return cmp.Or(printComparison(cmd.OutOrStdout(), c), c.Err())
}

func printComparison(out io.Writer, c *verify.Comparison) error {
	var lines []string
	if c.Identical {
		lines = append(lines, "the files are identical")
	} else if c.EqualTensors {
		lines = append(lines, "the tensors are equal, but the files differ in their metadata")
	}

	if c.OnlySpelling {
		lines = append(lines, "the jobs have equal settings, and differ only in order, spelling or stated defaults",
			"that changes the hash only for a job that release 0.8 or older has resolved, or that comes from PyTorch")
	}
	if len(c.Settings) > 0 {
		lines = append(lines, "the jobs differ:")
	}
	for _, d := range c.Settings[:min(len(c.Settings), maxShownSettings)] {
		lines = append(lines, fmt.Sprintf("  %s: %.70s and %.70s", d.Field, cmp.Or(d.Values[0], "(not set)"), cmp.Or(d.Values[1], "(not set)")))
	}
	if more := len(c.Settings) - maxShownSettings; more > 0 {
		lines = append(lines, fmt.Sprintf("  and %d more, which --json lists", more))
	}

	lines = append(lines, c.Notes...)
	if len(lines) == 0 {
		lines = []string{"the files record the same job and data"}
	}
	_, err := fmt.Fprintln(out, strings.Join(lines, "\n"))
	return err
}
