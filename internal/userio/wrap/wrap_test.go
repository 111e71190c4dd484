package wrap

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
)

func TestTable(t *testing.T) {
	rows := [][]string{
		{"JOB", "STATE", "WORKERS", "REASON"},
		{"digits-1", "queued", "0 of 2-4", "waits for two workers, because the cluster has none"},
		{"… 2 more"},
	}
	for width, want := range map[int]string{
		80: `
JOB       STATE   WORKERS   REASON
digits-1  queued  0 of 2-4  waits for two workers, because the cluster has none
… 2 more`,
		60: `
JOB       STATE   WORKERS   REASON
digits-1  queued  0 of 2-4  waits for two workers, because
                            the cluster has none
… 2 more`,
		40: `
JOB       STATE   WORKERS
digits-1  queued  0 of 2-4
… 2 more

JOB       REASON
digits-1  waits for two workers, because
          the cluster has none
… 2 more`,
	} {
		if diff := cmp.Diff(want, "\n"+strings.Join(Table(rows, width), "\n")); diff != "" {
			t.Errorf("width %d:\n%s", width, diff)
		}
	}
}

func TestHelp(t *testing.T) {
	cmd := &cobra.Command{
		Use:     "tool",
		Long:    "The first line of this paragraph is a little longer than the eighty columns of a terminal,\nso it is refilled.\n\n  kept   as it is",
		Example: "  tool model.safetensors --job examples/shakespeare-gpt/job.yaml \\\n    --prompt \"To be, or not to be\"",
		Run:     func(*cobra.Command, []string) {},
	}
	cmd.Flags().String("out", "", "the description of this flag is too long for one line, and hangs below itself")
	Help(cmd)
	var out strings.Builder
	cmd.SetOut(&out)
	if err := cmd.Help(); err != nil {
		t.Fatal(err)
	}
	want := `The first line of this paragraph is a little longer than the eighty columns of a
terminal, so it is refilled.

  kept   as it is

Usage:
  tool [flags]

Examples:
  tool model.safetensors --job examples/shakespeare-gpt/job.yaml \
    --prompt "To be, or not to be"

Flags:
      --out string   the description of this flag is too long for one line, and
                     hangs below itself
`
	if diff := cmp.Diff(want, out.String()); diff != "" {
		t.Error(diff)
	}
}
