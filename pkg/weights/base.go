package weights

import (
	"cmp"
	"io/fs"
	"path"
	"path/filepath"

	"github.com/lockstep-ml/lockstep/internal/delta"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/pretrained"
)

// Sources returns the safetensors files that the weights of a pinned job come from, as far as they can be found.
func Sources(spec *job.Spec, root string) delta.Sources {
	s := delta.Sources{Scope: spec.Start.Scope}
	for _, p := range spec.Pretrained {
		if model := cmp.Or(p.Base, p.Model); p.Tie == "" && (!spec.Start.Standalone || hub.IsRef(model)) { // a result does not record folders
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
	if !hub.IsRef(model) { // others may get the model, who should not learn the user's paths
		model = filepath.Base(folder.Dir)
	}
	names, _ := opened.WeightFiles() // none after an error
	for _, name := range names {
		if fs.ValidPath(name) && path.Ext(name) == ".safetensors" {
			files = append(files, delta.Base{Name: model + "/" + name, Path: filepath.Join(folder.Dir, name)})
		}
	}
	return files
}
