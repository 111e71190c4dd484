// Package jobfile turns a command's file argument into a job that can be submitted. It decodes a job file, or derives
// an automatic job from data such as a table. It then applies overrides, downloads remote files, and pins pretrained
// models to exact revisions.
package jobfile

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/format/yamltext"
	"github.com/lockstep-ml/lockstep/internal/perf/survey"
	"github.com/lockstep-ml/lockstep/internal/search"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// File is a job file, or the data from which a job is derived, together with the overrides and options for loading it.
type File struct {
	Reader    job.Reader
	Path      string
	Content   []byte // Content, if not nil, is the text of the job file. It is used instead of reading the file at Path.
	Overrides []string
	DataRoot  string
	Log       io.Writer // Log receives warnings and progress bars. If it is nil, they go to standard error.
	// copies holds overrides that replace the job's URLs with the paths of their local copies. Fetched is true if the
	// job uses any remote file.
	copies  []string
	Fetched bool
	// Permit asks the target cluster whether it would accept the job. It is called before the expensive work of
	// fetching, hashing or preparing the data. It is nil if the job runs on this machine, where the named datasets of a
	// cluster are not available.
	Permit func(context.Context, *pb.SubmitRequest) error
	// Survey asks the target cluster to describe the workers that a job may use. It is nil if there is no cluster. Load
	// calls it to expand "machines: all", and stores the response in Workers.
	Survey  func(context.Context, *job.Spec) (*survey.Cluster, error)
	Workers *survey.Cluster
	// EarlierScale, if not nil, looks for a job that an earlier run of the same command left on the cluster. It takes a
	// digest of the job as the user wrote it (see [Expansion.Digest]). It returns the earlier job's id and the override
	// that replaced its "machines: all", or empty strings if there is no such job. If there is one, Load reuses the
	// override, and Workers stays nil.
	EarlierScale func(ctx context.Context, digest string) (id, override string, err error)
	Expansion    Expansion
	// Auto holds the flags for deriving a job from data. It is nil if Path must be a job file. Completed is set by Load
	// if it filled in the settings of an automatic job. Table then describes the columns, if the data is a table.
	Auto      *Auto
	Completed bool
	Table     *profile.Table
	Series    *dataset.Series // Series holds the job's data options if Table describes a time series.
	// NameByFolder names a job after its data's folder if the file name is generic. For example, reviews/data/train.csv
	// gives "reviews". Do not set it for jobs that outlive the command, because scripts rely on their ids and file
	// names.
	NameByFolder bool
	// Written is set by Load. It is the job as the user wrote it, with its overrides but without any defaults.
	Written *job.Spec
	// SearchDropped is set by Read if the job file defines a hyperparameter search, but Read had to leave that section
	// out of the request that submits the job.
	SearchDropped bool

	folder contents
	// notice prints a notice from the Hugging Face Hub. It is shared by all downloads, so that each notice appears only
	// once.
	notice func(string)
}

// Decode parses and validates the job file with its overrides, without reading the data. It returns the job and the
// file's text.
func (f *File) Decode() (*job.Spec, []byte, error) {
	text, err := f.Text()
	if err != nil {
		return nil, nil, usererr.Usage(err)
	}
	spec, err := f.Reader.Decode(f.Path, text, f.Settings())
	if err != nil {
		return nil, nil, usererr.Usage(explainDataFields(err))
	}
	return spec, text, nil
}

// Warnings returns the writer for warnings and progress bars.
func (f *File) Warnings() io.Writer {
	// Create the default writer only once, because it tracks whether a warning must first erase a progress bar.
	if f.Log == nil {
		f.Log = display.Escaping(os.Stderr)
	}
	return f.Log
}

// Settings returns all overrides that apply to the job file: the user's, and those that point to local copies of remote
// files.
func (f *File) Settings() []string {
	settings := slices.Concat(f.Overrides, f.copies)
	if f.finetunes() { // Leave out the overrides for the pretrained model, because completeWithModel applies them later.
		return slices.DeleteFunc(settings, setsModelField)
	}
	return settings
}

// Load decodes the job file and returns the job, the file's text and the data root. It downloads the remote files that
// the job refers to, and fills in the settings of an automatic job.
func (f *File) Load(ctx context.Context) (spec *job.Spec, text []byte, root string, err error) {
	f.warnUnused()
	if err := f.findSplits(ctx); err != nil {
		return nil, nil, "", err
	}
	if spec, text, err = f.Decode(); err != nil {
		return nil, nil, "", err
	}
	if err := spec.Data.Local(); err != nil && f.Permit == nil {
		return nil, nil, "", usererr.Usage(spec.Explain(err))
	}
	// Let the cluster reject the job before any time is spent on its data.
	if f.Permit != nil {
		if err := f.Permit(ctx, f.Redacted(text)); err != nil {
			return nil, nil, "", err
		}
	}
	if spec.AllMachines() {
		if spec, text, err = f.expandMachines(ctx, spec); err != nil {
			return nil, nil, "", err
		}
	}
	// Downloading adds overrides with the paths of the local copies, so the job must then be decoded again.
	err = f.fetch(ctx, spec)
	if err == nil && len(f.copies) > 0 {
		spec, text, err = f.Decode()
	}
	if err == nil {
		f.Written = spec
		root, err = f.Root()
	}
	if err == nil {
		spec, err = f.complete(ctx, spec, root)
	}
	if err == nil {
		spec, err = f.checkUnlabeled(ctx, spec, root)
	}
	if err == nil {
		f.reportSplits()
	}
	return spec, text, root, err
}

// Read loads the job and pins its pretrained models to exact revisions. It returns the job and the request that submits
// it.
func (f *File) Read(ctx context.Context) (*job.Spec, *pb.SubmitRequest, error) {
	spec, text, root, err := f.Load(ctx)
	if err != nil {
		return nil, nil, err
	}
	request := f.Redacted(text)
	if spec, err = f.pin(ctx, spec, root); err != nil {
		return nil, nil, err
	}
	if got, err := f.Reader.Decode(f.Path, request.JobYaml, request.Overrides); err != nil || !bytes.Equal(got.Canonical(), spec.Canonical()) {
		// The user's text no longer decodes to the same job. Either the job was completed or pinned, or removing
		// credentials changed something other than a file URL. Submit the resolved job instead, which refers to remote
		// files only by the paths of their local copies.
		f.SearchDropped = search.HasSearch(request.JobYaml)
		request.JobYaml, request.Overrides = spec.Text(), nil
	}
	request.DataRoot = root
	return spec, request, nil
}

// CompleteWith derives an automatic job from its data again, with additional overrides. It must be called after Read.
func (f File) CompleteWith(ctx context.Context, root string, overrides []string) (*job.Spec, error) {
	f.Log = io.Discard // Read has already printed all messages.
	// Settings puts f.copies last, so the new overrides take precedence over the user's.
	f.copies = slices.Concat(f.copies, overrides)
	spec, _, err := f.Decode()
	if err != nil {
		return nil, err
	}
	if spec, err = f.complete(ctx, spec, root); err != nil {
		return nil, err
	}
	return f.pin(ctx, spec, root)
}

// Repeats takes a warning that was raised while the table's column types were inferred. It reports whether the same
// warning will be raised again when the job's data is read. That is the case for warnings about data leakage and about
// the label -1.
func (f *File) Repeats(w profile.Warning) bool {
	return f.Series == nil && (w.Kind == finding.Leak || w.Kind == finding.Unlabeled)
}

// Redacted returns a submit request for the text of the job file, with credentials removed from its URLs.
func (f *File) Redacted(text []byte) *pb.SubmitRequest {
	return &pb.SubmitRequest{JobYaml: []byte(pathscope.Redact(string(yamltext.Clean(text)))), FileName: f.Path, Overrides: pathscope.RedactAll(f.Settings())}
}

// Root returns the absolute directory for relative data paths. A relative --data-root is
// relative to the working directory.
func (f *File) Root() (string, error) {
	root := f.DataRoot
	if remote.Is(root) {
		return remoteRoot(root)
	}
	if pathscope.IsAbs(root) && !filepath.IsAbs(root) {
		// The path is absolute on another operating system, so it refers to the cluster's file system.
		return root, nil
	}
	if root == "" && !f.IsData() {
		root = filepath.Dir(f.Path)
	}
	abs, err := filepath.Abs(root)
	if err != nil {
		return "", fmt.Errorf("data root: %w", err)
	}
	return abs, nil
}
