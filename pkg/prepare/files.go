package prepare

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/delta"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/pretrained"
	"github.com/lockstep-ml/lockstep/pkg/tokenizer"
)

// ModelFiles returns the files of a pinned job's pretrained models that a cluster needs, and the base of its start weights, for
// Client.SendFiles: a map from the path within the upload to the path on this machine.
func ModelFiles(spec *job.Spec, root string) (map[string]string, error) {
	all := map[string]string{}
	if start := spec.Start; start.Weights != "" {
		base, err := delta.Locate(start.Scope, start.Scope.Path(root, start.Weights))
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // only the cluster may have the start weights
			return nil, spec.Explain(fieldError{"start.weights", fmt.Errorf("%s: %w", start.Weights, err)})
		}
		for _, b := range base {
			all[path.Join(delta.UploadDir, b.SHA256)] = b.Path
		}
	}
	for field, model := range spec.Models() {
		folder := hub.Locate(spec.Start.Scope, root, model)
		base := ""
		if i := slices.IndexFunc(spec.Pretrained, func(p job.Pretrained) bool { return p.Model == model }); i >= 0 {
			base = spec.Pretrained[i].Base
		}
		names, err := modelFiles(hub.LocateAdapted(spec.Start.Scope, root, model, base), folder, true)
		if err != nil {
			return nil, spec.Explain(fieldError{field, fmt.Errorf("%s: %w", model, err)})
		}
		dir := pathscope.UploadPath(root, model)
		if ref, err := hub.ParseRef(model); err == nil {
			dir = ref.UploadDir()
		}
		for _, name := range names {
			if _, err := fs.Stat(folder, name); err == nil { // or else the base model has it
				all[path.Join(dir, name)] = filepath.Join(folder.Dir, name)
			}
		}
	}
	return all, nil
}

// modelFiles returns the names of the files of a model that training reads. own has its tokenizer.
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
