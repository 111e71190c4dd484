package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/app/localcluster"
	"github.com/lockstep-ml/lockstep/internal/app/provenance"
	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// verification trains a model again and compares the result with it.
type verification struct {
	reader   job.Reader
	sources  provenance.Sources
	session  session
	remote   bool // on the cluster of session
	cluster  localcluster.Config
	dataOnly bool
}

// verdict is the output of verify --json.
type verdict struct {
	Verified      bool              `json:"verified"`
	Trained       bool              `json:"trained"` // the model was trained again
	WeightsSHA256 string            `json:"weights_sha256"`
	Edition       int               `json:"edition"`
	Files         map[string]string `json:"files"` // by the field of the job
	Differences   []string          `json:"differences"`
}

func newVerify(r job.Reader) *cobra.Command {
	v := verification{reader: r, cluster: localcluster.Config{Coordinators: 1}}
	var asJSON, show bool
	cmd := &cobra.Command{
		Use:   "verify MODEL --data-root DIR",
		Short: "Train a model again, and confirm its hash or name what differs",
		Long: `Check where a model came from. A model file records its resolved job, the hashes
of its data and base model, and its edition. verify finds the data below
--data-root by their content, trains the job again, and compares the two files.
It trains on this machine, or on the cluster that --coordinators names.

It exits with 0 if the files are identical. Otherwise it names the records,
tensors or metadata that differ, and exits with 1. With --json, one object is
printed: verified, trained, weights_sha256, edition, files, differences.`,
		Example: "  lockstep verify model.safetensors --data-root data\n  lockstep verify model.safetensors --set data.train='parts/*.csv'\n  lockstep verify model.safetensors --show",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			file, err := model.ReadFileBF16(args[0])
			if err != nil {
				return usageError{err}
			}
			p, err := file.Provenance()
			if err != nil {
				return usageError{err}
			}
			if show {
				return provenance.Print(cmd.OutOrStdout(), p)
			}
			v.remote = cmd.Flags().Changed("coordinators")
			result, err := v.run(cmd.Context(), file, p, cmd.ErrOrStderr())
			if err != nil {
				return err
			}
			return result.print(cmd.OutOrStdout(), args[0], asJSON)
		},
	}
	f := cmd.Flags()
	f.StringVar(&v.sources.Root, "data-root", ".", "directory with the data")
	f.StringArrayVar(&v.sources.Files, "set", nil, "name a file instead of searching for it: --set data.train=train.csv")
	f.StringVar(&v.sources.Base, "base", "", "the local weights or model folder that the job started from")
	f.BoolVar(&v.dataOnly, "data-only", false, "check the data and the base model, but do not train")
	f.BoolVar(&show, "show", false, "only print what the model records")
	f.IntVarP(&v.cluster.Workers, "workers", "n", 0, "number of workers on this machine (default: as many as suit the job)")
	f.IntVar(&v.cluster.Threads, "threads", 0, "threads per worker (default: all cores, divided among the workers)")
	v.session.addFlags(f)
	f.Lookup("coordinators").Usage, f.Lookup("coordinators").DefValue = "train on the cluster with these coordinators, host:port", "[]"
	addJSON(cmd, &asJSON)
	return cmd
}

func (v *verification) run(ctx context.Context, file *model.File, p *model.Provenance, progress io.Writer) (*verdict, error) {
	spec, err := provenance.Job(v.reader, p, v.sources)
	if err != nil {
		return nil, usageError{err}
	}
	if !v.dataOnly && p.Edition != buildinfo.Edition {
		return nil, usageError{fmt.Errorf("edition %d trained the model, and this program is of edition %d: use a release of edition %[1]d, or --data-only", p.Edition, buildinfo.Edition)}
	}
	if !v.dataOnly && p.UnfinishedAt > 0 {
		return nil, usageError{fmt.Errorf("the model is unfinished: it was taken after step %d of an interrupted training, so its job gives another; --data-only checks its data", p.UnfinishedAt)}
	}
	if !v.dataOnly && !spec.Exact {
		return nil, usageError{errors.New("the model was trained with `arithmetic: fast`, whose result depends on the cluster; --data-only checks its data")}
	}
	root, err := filepath.Abs(v.sources.Root)
	if err != nil {
		return nil, err
	}
	if spec, err = pin(ctx, spec, root, progress); err != nil {
		return nil, err
	}
	reading, end := showReading(ctx, progress)
	j, err := provenance.Locate(reading, spec, root, p)
	end()
	if err != nil {
		return nil, usageError{v.sources.Explain(err)}
	}
	result := &verdict{WeightsSHA256: file.SHA256, Edition: p.Edition, Files: map[string]string{}, Differences: provenance.Compare(j, p)}
	for _, fields := range []iter.Seq2[string, string]{j.Spec.Data.Fields(), j.Spec.Start.Fields(), j.Spec.Models()} {
		for field, name := range fields {
			result.Files[field] = cmp.Or(result.Files[field], name)
			fmt.Fprintf(progress, "%s: %s\n", field, name)
		}
	}
	if len(result.Differences) == 0 && !v.dataOnly {
		again, err := v.train(ctx, j, progress)
		if err != nil {
			return nil, err
		}
		result.Trained, result.Differences = true, append(result.Differences, file.Differences(again)...)
	}
	result.Verified = result.Trained && len(result.Differences) == 0
	return result, nil
}

// train trains the job and returns its model.
func (v *verification) train(ctx context.Context, j *prepare.Job, progress io.Writer) (*model.File, error) {
	dir, err := os.MkdirTemp("", "lockstep-verify-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	spec, err := j.Spec.With(job.Setting{Path: "name", Value: "verify"})
	if err != nil {
		return nil, err
	}
	path, request := filepath.Join(dir, "model.safetensors"), &pb.SubmitRequest{JobYaml: spec.Canonical(), FileName: "verify", DataRoot: j.Root}
	run := func(ctx context.Context, c *client.Client, send upload) error {
		answer, err := send.submit(ctx, c, spec, request, progress)
		if err != nil {
			return err
		}
		ended, err := watch(ctx, c, v.reader, answer.GetJobId(), progress)
		if err = cmp.Or(err, outcome(ended)); err != nil {
			return err
		}
		return download(ctx, c, answer.GetJobId(), path)
	}
	if v.remote {
		err = v.session.follow(ctx, func(ctx context.Context, c *client.Client) error { return run(ctx, c, "auto") })
	} else {
		if v.cluster.Workers == 0 {
			v.cluster.Workers = fastestWorkers(ctx, spec, j.Root, v.cluster.Threads, j)
		}
		err = withCluster(ctx, v.cluster, progress, func(ctx context.Context, c *client.Client, _ *localcluster.Cluster) error {
			return run(ctx, c, "never")
		})
	}
	if err != nil {
		return nil, err
	}
	return model.ReadFileBF16(path)
}

// maxDifferences is the number of differences that are listed without --json.
const maxDifferences = 12

func (v *verdict) print(out io.Writer, path string, asJSON bool) (err error) {
	switch {
	case asJSON:
		err = jsonLine(out, v)
	case v.Verified:
		_, err = fmt.Fprintf(out, "verified: training again gave the same file\nweights sha256:%s\n", v.WeightsSHA256)
	case len(v.Differences) == 0:
		_, err = fmt.Fprintln(out, "the data and the base model are those that the model records; its weights were not checked")
	}
	if err != nil || len(v.Differences) == 0 {
		return err
	}
	text := path + " is not verified: the data are not those that it records"
	if v.Trained {
		text = path + " is not verified: it differs from the model that its job and data give"
	}
	for i, d := range v.Differences {
		if i == maxDifferences {
			text += fmt.Sprintf("\n  and %d more", len(v.Differences)-i)
			break
		}
		text += "\n  " + d
	}
	if !v.Trained {
		text += "\nif other files than those above hold the data, name them: --set data.train=PATH"
	}
	return errors.New(text)
}
