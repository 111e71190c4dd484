package cli

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/examples"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

func newDemo(r job.Reader) *cobra.Command {
	t := training{file: jobFile{reader: r}, example: true, resume: resumption{dir: noCheckpoints}}
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Try it: train a network that reads handwritten digits on this machine",
		Long: `Try lockstep in less than a minute: start a coordinator and two workers as
processes on this machine, train a network that reads handwritten digits, print
its test accuracy, the path of the model and the hash of its weights, and stop
everything. In a terminal the web UI with its curves stays open until Ctrl-C.

Run it again with --workers 1 or --workers 3: the hash is the same.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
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
			t.file.path = filepath.Join(dir, "job.yaml")
			if t.out == "" {
				t.out = filepath.Join(os.TempDir(), "lockstep-demo", "digits.safetensors")
			}
			fmt.Fprintf(cmd.ErrOrStderr(), "training a network that reads handwritten digits, with %s and %s; Ctrl-C stops everything\n",
				plural(t.cluster.Coordinators, "coordinator"), plural(t.cluster.Workers, "worker"))
			if err := t.run(cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr()); err != nil {
				return err
			}
			fmt.Fprintln(cmd.ErrOrStderr(), "`lockstep example digits` writes the job file and the data, to use the model and to change the job")
			fmt.Fprintln(cmd.ErrOrStderr(), "`lockstep demo --set optimizer.adamw.lr=0.03` trains with another learning rate, to compare the two in the web UI")
			t.runs.stay(cmd.Context(), cmd.ErrOrStderr())
			return nil
		},
	}
	cmd.Flags().StringArrayVar(&t.file.overrides, "set", nil, "replace a field of the job file: --set epochs=2")
	addClusterFlags(cmd.Flags(), &t.cluster, 1, 2)
	cmd.Flags().StringVarP(&t.out, "out", "o", "", "model file to write (default: lockstep-demo/digits.safetensors in the temporary directory)")
	t.runs.addFlag(cmd.Flags())
	addJSON(cmd, &t.asJSON)
	return cmd
}
