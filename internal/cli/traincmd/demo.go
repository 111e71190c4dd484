package traincmd

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/examples"
	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/cli/runscmd"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/workflow/training"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// NewDemo returns the `lockstep demo` command.
func NewDemo(r job.Reader) *cobra.Command {
	t := trainCommand{Training: training.Training{File: jobfile.File{Reader: r}, On: runner.Target{Reader: r}, Example: true, Resume: training.Resumption{Dir: training.NoCheckpoints}}}
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Try it: train a network that reads handwritten digits",
		Long: `Try lockstep in less than a minute: start a coordinator and two workers as
processes on this machine, train a network that reads handwritten digits, print
its test accuracy, the path of the model and the hash of its weights, and stop
everything. In a terminal the web UI with its curves stays open until Ctrl-C.

Run it again with --workers 1 or --workers 3: the hash is the same.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := t.useLaunch(cmd); err != nil {
				return err
			}
			dir, err := os.MkdirTemp("", "lockstep-demo-")
			if err != nil {
				return fmt.Errorf("demo: %w", err)
			}
			defer os.RemoveAll(dir)
			files, err := examples.Files("digits")
			if err == nil {
				err = unpack(dir, files)
			}
			if err != nil {
				return fmt.Errorf("demo: %w", err)
			}
			t.File.Path = filepath.Join(dir, "job.yaml")
			if t.Out == "" {
				t.Out = filepath.Join(os.TempDir(), "lockstep-demo", "digits.safetensors")
				// The folder in the shared temporary directory may belong to another user, so fall back to a unique
				// name.
				if outfile.Check(t.Out) != nil {
					t.Out = dir + ".safetensors"
				}
			}
			fmt.Fprintf(cmd.ErrOrStderr(), "training a network that reads handwritten digits, with %s and %s; Ctrl-C stops everything\n",
				display.Plural(t.On.Local.Coordinators, "coordinator"), display.Plural(t.On.Local.Workers, "worker"))
			if err := t.execute(cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr()); err != nil {
				return err
			}
			fmt.Fprintln(cmd.ErrOrStderr(), "`lockstep example digits` writes the job file and the data, to use the model and to change the job")
			fmt.Fprintln(cmd.ErrOrStderr(), "`lockstep demo --lr 0.03` trains with another learning rate, to compare the two in the web UI")
			runscmd.ServeUntilInterrupt(t.Runs, cmd.Context(), cmd.ErrOrStderr())
			return nil
		},
	}
	cmd.Flags().StringArrayVar(&t.File.Overrides, "set", nil, "replace a field of the job file: --set seed=1")
	cliflag.Training(&t.File, cmd)
	cliflag.LocalCluster(cmd.Flags(), &t.On.Local, 1, 2)
	cmd.Flags().StringVarP(&t.Out, "out", "o", "", "model file to write (default: lockstep-demo/digits.safetensors in the temporary directory)")
	cliflag.Runs(&t.Runs, cmd.Flags())
	cliflag.JSON(cmd, &t.asJSON)
	return cmd
}
