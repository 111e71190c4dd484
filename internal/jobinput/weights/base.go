package weights

import (
	"cmp"
	"io/fs"
	"path"
	"path/filepath"

	"github.com/lockstep-ml/lockstep/internal/models/delta"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// Sources returns the safetensors files from which a job's initial weights come. Package prepare must already have
// pinned the job's pretrained models, that is, recorded their configurations and checksums in the job. Files that
// cannot be found are omitted.
func Sources(spec *job.Spec, root string) delta.Sources {
	s := delta.Sources{Scope: spec.Start.Scope}
	for _, p := range spec.Pretrained {
		// A job that starts from a standalone model file has no record of where its local model folders were. Only
		// models from the Hugging Face Hub can be located for such a job.
		if model := cmp.Or(p.Base, p.Model); p.Tie == "" && (!spec.Start.Standalone || hub.IsRef(model)) {
			s.Files = append(s.Files, pretrainedFiles(s.Scope, root, model)...)
		}
	}
	if filepath.Ext(spec.Start.Weights) != ".safetensors" {
		return s
	}
	start := s.Scope.Path(root, spec.Start.Weights)
	if base, err := delta.Locate(s.Scope, start); base != nil || err != nil {
		s.Files = append(s.Files, base...)
		return s
	}
	s.Files = append(s.Files, delta.Base{Name: filepath.Base(start), Path: start})
	return s
}

func pretrainedFiles(scope *pathscope.Scope, root, model string) (files []delta.Base) {
	folder := hub.Locate(scope, root, model)
	opened, err := pretrained.Open(folder)
	if err != nil {
		return nil
	}
	// Keep only the folder's name, so that a model that is shared with others does not reveal the user's paths.
	if !hub.IsRef(model) {
		model = filepath.Base(folder.Dir)
	}
	names, _ := opened.WeightFiles() // Ignore the error: names is then empty, and missing files are simply omitted.
	for _, name := range names {
		if fs.ValidPath(name) && path.Ext(name) == ".safetensors" {
			files = append(files, delta.Base{Name: model + "/" + name, Path: filepath.Join(folder.Dir, name)})
		}
	}
	return files
}
