package traincmd

import (
	"cmp"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/cli/jobview"
	"github.com/lockstep-ml/lockstep/internal/history/provenance"
	"github.com/lockstep-ml/lockstep/internal/node/localcluster"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/workflow/verify"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// NewVerify returns the `lockstep verify` command.
func NewVerify(r job.Reader) *cobra.Command {
	v := verify.Verification{On: runner.Target{Reader: r, Send: "auto", Local: localcluster.Config{Coordinators: 1}}}
	var asJSON, show bool
	cmd := &cobra.Command{
		Use:   "verify MODEL [OTHER]",
		Short: "Train a model again and confirm its hash, or compare two models",
		Long: `Check where a model came from. A model file records its resolved job, the hashes
of its data and base model, and its edition. verify finds the data below
--data-root by their content, trains the job again, and compares the two files.
It trains on this machine, or on the cluster that --coordinators names.

It exits with 0 if the files are identical; for a model of release 0.6 or older,
if the tensors are. Otherwise it says how the data, the tensors or the metadata
differ, and exits with 1. If a known difference between releases can explain
them, the result is undecided: it names that difference, and exits with 3.
It exits with 2 if it lacks an input, such as the batches that a loader has fed.
With --json, one object is printed: verified, undecided, trained, compared,
weights_sha256, edition, files, differences, reasons.

With two model files, it trains nothing. It says whether their tensors are
equal, and how their jobs and data differ. It exits with 0 if the tensors are
equal, and otherwise with 1. With --json, one object is printed: identical,
equal_tensors, tensors, settings, only_spelling, notes.`,
		Example: "  lockstep verify model.safetensors --data-root data\n  lockstep verify model.safetensors --set data.train='parts/*.csv'\n  lockstep verify model.safetensors --show\n  lockstep verify mine.safetensors yours.safetensors",
		Args:    cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 2 {
				return compareModels(cmd, r, args[0], args[1], asJSON)
			}

			file, p, err := verify.Read(args[0])
			if err != nil {
				return err
			}
			defer file.Close() // The file is only read, so an error from Close does not matter.
			if out := cmd.OutOrStdout(); show && display.IsTerminal(out) {
				return provenance.Print(out, p)
			} else if show {
				return provenance.Print(display.Raw(out), p)
			}
			bar := jobview.NewProgress(r, cmd.ErrOrStderr())
			v.On.Remote, v.On.ChooseWorkers = cmd.Flags().Changed("coordinators"), v.On.Local.Workers == 0
			v.On.Log, v.Observe = cmd.ErrOrStderr(), bar.Update
			if err := useLaunch(cmd, &v.On); err != nil {
				return err
			}
			result, err := v.Run(cmd.Context(), file, p)
			bar.Close()
			if err != nil {
				return err
			}
			return printVerdict(result, cmd.OutOrStdout(), args[0], asJSON)
		},
	}
	f := cmd.Flags()
	f.StringVar(&v.Sources.Root, "data-root", ".", "directory with the data")
	f.StringArrayVar(&v.Sources.Files, "set", nil, "name a file instead of searching for it: --set data.train=train.csv")
	f.StringSliceVar(&v.Labels, "require", nil, `on a cluster, the labels that workers must have to get the data; "" requires none`)
	f.StringVar(&v.Sources.Base, "base", "", "the local weights or model folder that the job started from")
	f.BoolVar(&v.DataOnly, "data-only", false, "check the data and the base model, but do not train")
	f.BoolVar(&show, "show", false, "only print what the model records")
	f.IntVarP(&v.On.Local.Workers, "workers", "n", 0, "number of workers on this machine (default: as many as suit the job)")
	f.IntVar(&v.On.Local.Threads, "threads", 0, "threads per worker (default: all cores, divided among the workers)")
	cliflag.FollowingSession(&v.On.Session, f)
	f.Lookup("coordinators").Usage, f.Lookup("coordinators").DefValue = "train on the cluster with these coordinators, host:port", "[]"
	cliflag.JSON(cmd, &asJSON)
	return cmd
}

func printVerdict(v *verify.Verdict, out io.Writer, path string, asJSON bool) (err error) {
	switch {
	case asJSON:
		err = display.JSONLine(out, v)
	case v.Verified && v.Compared == verify.Tensors:
		_, err = fmt.Fprintf(out, "verified: training again gave the same tensors; the metadata of edition %d are not compared\nweights sha256:%s\n", v.Edition, v.WeightsSHA256)
	case v.Verified:
		_, err = fmt.Fprintf(out, "verified: training again gave the same file\nweights sha256:%s\n", v.WeightsSHA256)
	case len(v.Differences) == 0:
		_, err = fmt.Fprintln(out, "the data and the base model are those that the model records; its weights were not checked")
	}
	return cmp.Or(err, v.Err(path))
}
