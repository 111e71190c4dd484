package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockstep-ml/lockstep/internal/format/yamltext"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/dataset/profile"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// jobFile is the job file of a command line, with the flags that change it.
type jobFile struct {
	reader    job.Reader
	path      string
	overrides []string
	dataRoot  string
	// copies are settings that name the copies of remote files; fetched says that there are some.
	copies  []string
	fetched bool
	// permit asks the cluster that the job is for whether it would take it, before any data are
	// read. It is nil if the job is for this machine, which has no named datasets.
	permit func(context.Context, *pb.SubmitRequest) error
	// auto is nil unless path may name data. completed says that the job was automatic, and table
	// has its columns if it reads a table.
	auto      *autoFlags
	completed bool
	table     *profile.Table
}

func (f *jobFile) addFlags(flags *pflag.FlagSet) {
	flags.StringArrayVar(&f.overrides, "set", nil, "replace a field of the job file: --set epochs=2 --set optimizer.adam.lr=0.01")
	flags.StringVar(&f.dataRoot, "data-root", "",
		"directory for relative data paths, on the cluster or on this machine, or a URL: https://… or s3://… (default: the job file's)")
}

// decode checks the job file without its data.
func (f *jobFile) decode() (*job.Spec, []byte, error) {
	text, err := f.text()
	if err != nil {
		return nil, nil, usageError{err}
	}
	spec, err := f.reader.Decode(f.path, text, f.settings())
	if err != nil {
		return nil, nil, usageError{err}
	}
	return spec, text, nil
}

// settings returns what replaces fields of the job file.
func (f *jobFile) settings() []string { return slices.Concat(f.overrides, f.copies) }

// load checks the job file, completes it if it is automatic, and returns it with its text and its
// data root. Remote files that it names are copied to this machine first.
func (f *jobFile) load(ctx context.Context) (spec *job.Spec, text []byte, root string, err error) {
	f.warnUnused(os.Stderr)
	if spec, text, err = f.decode(); err != nil {
		return nil, nil, "", err
	}
	if err := spec.Data.Local(); err != nil && f.permit == nil {
		return nil, nil, "", usageError{spec.Explain(err)}
	}
	if f.permit != nil {
		err = f.permit(ctx, f.redacted(text))
	}
	if err == nil {
		err = f.fetch(ctx, spec)
	}
	if err == nil && len(f.copies) > 0 {
		spec, text, err = f.decode()
	}
	if err == nil {
		root, err = f.root()
	}
	if err == nil {
		spec, err = f.complete(ctx, spec, root)
	}
	return spec, text, root, err
}

// read loads the job, pins its pretrained models, and returns it with the request that submits it.
func (f *jobFile) read(ctx context.Context) (*job.Spec, *pb.SubmitRequest, error) {
	spec, text, root, err := f.load(ctx)
	if err != nil {
		return nil, nil, err
	}
	if spec, err = pin(ctx, spec, root, os.Stderr); err != nil {
		return nil, nil, err
	}
	request := f.redacted(text)
	if got, err := f.reader.Decode(f.path, request.JobYaml, request.Overrides); err != nil || !bytes.Equal(got.Canonical(), spec.Canonical()) {
		// The job was completed or pinned, or redaction changed more than the URLs of files. The canonical form has only their copies.
		request.JobYaml, request.Overrides = spec.Canonical(), nil
	}
	request.DataRoot = root
	return spec, request, nil
}

// redacted returns a request for the job file without the credentials in its URLs.
func (f *jobFile) redacted(text []byte) *pb.SubmitRequest {
	return &pb.SubmitRequest{JobYaml: []byte(pathscope.Redact(string(yamltext.Clean(text)))), FileName: f.path, Overrides: pathscope.RedactAll(f.settings())}
}

// root returns the absolute directory for relative data paths. A relative --data-root is
// relative to the working directory.
func (f *jobFile) root() (string, error) {
	root := f.dataRoot
	if remote.Is(root) {
		return remoteRoot(root)
	}
	if pathscope.IsAbs(root) && !filepath.IsAbs(root) { // of a cluster on another platform
		return root, nil
	}
	if root == "" && !f.isData() {
		root = filepath.Dir(f.path)
	}
	abs, err := filepath.Abs(root)
	if err != nil {
		return "", fmt.Errorf("data root: %w", err)
	}
	return abs, nil
}

func newSubmit(r job.Reader) *cobra.Command {
	var s session
	f := jobFile{reader: r, permit: func(ctx context.Context, r *pb.SubmitRequest) error {
		return s.ask(ctx, func(ctx context.Context, c *client.Client) error { return c.MaySubmit(ctx, r) })
	}}
	var follow, asJSON bool
	var send upload
	var model string
	cmd := &cobra.Command{
		Use:   "submit FILE",
		Short: "Queue a job on a running cluster",
		Long: `Queue a job on a running cluster and print its id.

If the job file or its data has mistakes, they are listed with file, line, column
and what was expected, and nothing is queued.

If the coordinators do not have the data files that the job names, they are sent
from this machine, and workers get them by themselves. What the cluster already
has is not sent again, also after a broken transfer. With --out, the command
follows the job and writes its model to a file.` + autoHelp,
		Example: "  lockstep submit examples/digits/job.yaml --watch\n  lockstep submit job.yaml --out model.safetensors\n  lockstep submit job.yaml --data-root /data --set epochs=20",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			f.path = args[0]
			spec, request, err := f.read(cmd.Context())
			if err == nil {
				err = f.introduce(cmd.Context(), spec, request.GetDataRoot(), cmd.ErrOrStderr())
			}
			if err != nil {
				return f.withoutPlaces(err)
			}
			if model != "" {
				if err := checkModel(cmd.Context(), model); err != nil {
					return err
				}
			}
			if f.fetched && send == "auto" { // the copies are here, and nowhere else
				send = "always"
			}
			return s.follow(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				answer, err := send.submit(ctx, c, spec, request, cmd.ErrOrStderr())
				if err != nil {
					return err
				}
				if err := submitted(ctx, cmd, c, r, answer, follow || model != "", asJSON); err != nil || model == "" {
					return err
				}
				return download(ctx, c, answer.GetJobId(), model)
			})
		},
	}
	s.addFlags(cmd.Flags())
	f.addFlags(cmd.Flags())
	f.addAutoFlags(cmd.Flags())
	send.addFlag(cmd.Flags())
	cmd.Flags().StringVarP(&model, "out", "o", "", "follow the job until it ends, and write its model to this file")
	cmd.Flags().BoolVarP(&follow, "watch", "w", false, "follow the job until it ends")
	addJSON(cmd, &asJSON)
	return cmd
}

// introduce prints the column types and the baselines of an automatic job.
func (f *jobFile) introduce(ctx context.Context, spec *job.Spec, root string, out io.Writer) error {
	if !f.completed {
		return nil
	}
	j, err := prepare.Resolve(ctx, spec, root)
	if err != nil {
		return usageError{err}
	}
	return errors.Join(f.printTypes(out), printBaselines(out, j.Baselines()))
}

// submitted prints the id of a queued job, and follows the job if asked to.
func submitted(ctx context.Context, cmd *cobra.Command, c *client.Client, r job.Reader, answer *pb.SubmitResponse, follow, asJSON bool) (err error) {
	out := cmd.OutOrStdout()
	for _, note := range answer.GetNotes() {
		fmt.Fprintln(cmd.ErrOrStderr(), note)
	}
	id := answer.GetJobId()
	if asJSON {
		err = jsonLine(out, map[string]string{"job": id})
	} else {
		_, err = fmt.Fprintln(out, id)
	}
	switch {
	case err != nil || !follow:
		return err
	case asJSON:
		return watchJSON(ctx, c, id, out)
	}
	j, err := watch(ctx, c, r, id, out)
	if err != nil {
		return err
	}
	return conclude(j, out)
}
