package resolve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/models/delta"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// ModelFiles lists the model files that must be uploaded with a job that has been through [Pin]. These are the files of
// its pretrained models and, if its starting weights are stored as a delta, the files that the delta builds on. It maps
// each file's path in the upload to its local path.
func ModelFiles(spec *job.Spec, root string) (map[string]string, error) {
	all := map[string]string{}
	if start := spec.Start; start.Weights != "" {
		base, err := delta.Locate(start.Scope, start.Scope.Path(root, start.Weights))
		// A missing file is not an error, because the start weights may exist only on the cluster.
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, spec.Explain(fieldError{"start.weights", fmt.Errorf("%s: %w", start.Weights, err)})
		}
		for _, b := range base {
			all[path.Join(delta.UploadDir, b.SHA256)] = b.Path
		}
	}
	for field, model := range spec.Models() {
		folder := hub.Locate(spec.Start.Scope, root, model)
		names, err := modelFiles(hub.LocateAdapted(spec.Start.Scope, root, model, baseOf(spec, model)), folder, true)
		if err != nil {
			return nil, spec.Explain(fieldError{field, fmt.Errorf("%s: %w", model, err)})
		}
		dir := pathscope.UploadPath(root, model)
		if ref, err := hub.ParseRef(model); err == nil {
			dir = ref.UploadDir()
		}
		for _, name := range names {
			// A file that is missing here belongs to the adapter's base model.
			if _, err := fs.Stat(folder, name); err == nil {
				all[path.Join(dir, name)] = filepath.Join(folder.Dir, name)
			}
		}
	}
	return all, nil
}

// baseOf returns the base model that a job names for one of its models, or "" if it names none.
func baseOf(spec *job.Spec, model string) string {
	if i := slices.IndexFunc(spec.Pretrained, func(p job.Pretrained) bool { return p.Model == model }); i >= 0 {
		return spec.Pretrained[i].Base
	}
	return ""
}

// FetchModel opens every file that training reads of one of a job's models and of its base model, which downloads the
// files that are not on this machine. It returns the paths of the files that are in local folders.
func FetchModel(ctx context.Context, spec *job.Spec, root, model string, downloads Downloads) (local []string, err error) {
	s, err := newPinner(spec, root, downloads).open(ctx, model, baseOf(spec, model))
	if err != nil {
		return nil, err
	}
	// Reject an unsupported model before its weights are downloaded.
	kind, err := pretrained.KindOf(s.Config)
	if err := cmp.Or(err, s.Check()); err != nil {
		return nil, fmt.Errorf("%s: %w", model, err)
	}

	names, err := s.fetch(kind)
	for ; s != nil; s = s.base {
		folder, isLocal := s.own.(hub.Folder)
		if !isLocal {
			continue
		}
		for _, name := range names {
			if _, err := fs.Stat(folder, name); err == nil {
				local = append(local, filepath.Join(folder.Dir, name))
			}
		}
	}
	return local, err
}

// modelFiles returns the names of a pretrained model's files that training reads. The first argument holds all of the
// model's files, and the second is the folder that provides the tokenizer. The tokenizer files are included only if the
// last argument is true.
func modelFiles(files, own fs.FS, text bool) ([]string, error) {
	folder, err := pretrained.Open(files)
	if err != nil {
		return nil, err
	}
	required, err := folder.WeightFiles()
	if err != nil {
		return nil, err
	}
	names := slices.Concat(required, folder.ConfigFiles())
	if text {
		names = slices.Concat(names, tokenizer.OptionalFiles(), []string{tokenizer.File})
		if _, err := fs.Stat(own, tokenizer.File); errors.Is(err, fs.ErrNotExist) {
			names = append(names, tokenizer.VocabularyFiles()...)
		}
	}
	var found []string
	for _, name := range names {
		if _, err := fs.Stat(files, name); err == nil {
			found = append(found, name)
		} else if !errors.Is(err, fs.ErrNotExist) || slices.Contains(required, name) {
			return nil, err
		}
	}
	return found, nil
}

// AnnounceWeights sends a progress report that the job's pretrained models and starting weights are about to be read.
// The message lists each model or file once, without its revision or credentials.
func AnnounceWeights(ctx context.Context, spec *job.Spec) {
	var names []string
	for _, fields := range []iter.Seq2[string, string]{spec.Models(), spec.Start.Fields()} {
		for _, name := range fields {
			if ref, err := hub.ParseRef(name); err == nil {
				name = hub.Scheme + ref.Repo
			}
			name = pathscope.Redact(name)
			if !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	if len(names) > 0 {
		progress.Report(ctx, "reading "+strings.Join(names, " and "), 0, 0)
	}
}
