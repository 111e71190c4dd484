package cli

import (
	"fmt"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
)

func newVersion(selfTest func() error) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Long: `Print the version. This program trains the resolved jobs of its own and of every
earlier release, and those of release 0.7 or later keep their model files.
The edition is the newest revision of the numerics that it computes.

It also checks known answers of the libraries that read data, such as the JPEG
decoder, and warns if this build gives others. With --json, self_test is "ok"
or that warning.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			result := "ok"
			if err := selfTest(); err != nil {
				result = err.Error()
				fmt.Fprintln(cmd.ErrOrStderr(), "warning:", err)
			}

			platform := runtime.GOOS + "/" + runtime.GOARCH
			if asJSON {
				return display.JSONLine(cmd.OutOrStdout(), map[string]any{"version": buildinfo.Version(), "edition": edition.Newest, "go": runtime.Version(), "platform": platform, "self_test": result})
			}
			_, err := fmt.Fprintf(cmd.OutOrStdout(), "lockstep %s (edition %d, %s, %s)\n", buildinfo.Version(), edition.Newest, runtime.Version(), platform)
			return err
		},
	}
	cliflag.JSON(cmd, &asJSON)
	return cmd
}
