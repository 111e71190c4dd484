package outfile

import (
	"cmp"
	"context"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/delta"
	"github.com/lockstep-ml/lockstep/internal/input/inventory"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/pretrained"
	"github.com/lockstep-ml/lockstep/pkg/weights"
)

// Files is an input of single files. A path may be "".
func Files(role string, paths ...string) Input {
	return func(_ context.Context, out existing) string { return roleIf(out.isAny(paths...), role) }
}

func roleIf(is bool, role string) string {
	if is {
		return role
	}
	return ""
}

// Stdin is the file from which standard input is redirected, if any.
func Stdin(r io.Reader) Input {
	return func(_ context.Context, out existing) string {
		f, ok := r.(*os.File)
		if !ok {
			return ""
		}
		info, err := f.Stat()
		return roleIf(err == nil && out.is(info), "standard input")
	}
}

// Job is the job file or the data at path, with all that the job names: data, start weights and pretrained models. spec may be nil.
func Job(path string, spec *job.Spec, root string) Input {
	file := Files("the job file or its data", path)
	if spec == nil {
		return file
	}
	all := []Input{data(spec.Data, root, ""), file, Files("start.vocabulary", spec.Start.Scope.Path(root, spec.Start.Vocabulary))}
	if spec.Start.Weights != "" {
		all = append(all, Model(spec.Start.Scope.Path(root, spec.Start.Weights)))
	}
	for _, name := range spec.Models() {
		all = append(all, pretrainedModel(root, name))
	}
	if a := spec.Auto; a != nil {
		all = append(all, pretrainedModel(root, a.TextEncoder), pretrainedModel(root, a.ImageEncoder), pretrainedModel(root, a.Finetune))
	}
	return anyOf(all...)
}

// Records are new records in the format of a job's data: a file, a folder or a pattern, with the images that a table names.
func Records(format dataset.Spec, path string) Input {
	return Data("--records", format, "", path)
}

// Data are files, folders or patterns in the format of a job's data, which the job does not name.
func Data(role string, format dataset.Spec, root string, paths ...string) Input {
	var all []Input
	for _, path := range paths {
		all = append(all, data(dataset.Spec{Format: format.Format, Options: format.Options, Train: dataset.Files{Path: path}}, root, role))
	}
	return anyOf(all...)
}

// data is the files that a dataset is read from. Their role is their field, unless one is given.
func data(s dataset.Spec, root, role string) Input {
	return func(ctx context.Context, out existing) string {
		if s.Local() != nil { // a cluster has the files
			return ""
		}
		for field, name := range s.Fields() {
			files := []string{s.Scope.Path(root, name)}
			if out.mayLieBelow(files[0], s.Format) {
				below, _ := s.FilesOf(ctx, root, field, name)
				if s.Format == "images" && role == "" && !isPart(out.Path) { // new records need no class
					under := map[string]string{"data.train": s.Train.Under, "data.test": s.Test.Under, "data.validation": s.Validation.Under}[field]
					below = inClasses(below, filepath.Join(files[0], under))
				}
				if s.Format == "images" && isPart(out.Path) && slices.ContainsFunc(below, func(name string) bool { return filekind.Is(name, filekind.Image) }) {
					below = nil // parts beside loose images are not read
				}
				files = append(files, below...)
			}
			if out.isAny(files...) {
				return cmp.Or(role, field) + " " + name
			}
		}
		return ""
	}
}

// inClasses returns the files in the subfolders of dir. A job reads no other images, such as a plot beside its classes.
func inClasses(files []string, dir string) []string {
	return slices.DeleteFunc(files, func(file string) bool {
		name, err := filepath.Rel(dir, file)
		return err == nil && (!filepath.IsLocal(name) || filepath.Dir(name) == ".")
	})
}

// mayLieBelow reports whether the data at path must be listed to tell whether the file is among them.
func (e existing) mayLieBelow(path, format string) bool {
	info, err := os.Stat(path)
	if err != nil || info.IsDir() { // a pattern or a folder
		return format != "images" || isImage(e.Path) || isPart(e.Path) // the list also has what the reader of images passes over
	}
	return info.Mode().IsRegular() && isImage(e.Path) // a table may name images; a pipe can be read only once
}

// isPart reports whether a file may be one of the archives or Parquet files of a split of images.
func isPart(path string) bool { return filekind.Is(path, filekind.Part) }

func isImage(path string) bool {
	return inventory.File{Name: path, Open: func() (io.ReadCloser, error) { return os.Open(path) }}.IsImage()
}

// Model is a model file with its base, an ONNX file with its external tensors, or a pretrained model.
func Model(path string) Input {
	return func(ctx context.Context, out existing) string {
		switch info, err := os.Stat(path); {
		case err != nil || info.IsDir():
			return pretrainedModel("", path)(ctx, out)
		case !info.Mode().IsRegular(): // a pipe can be read only once
			return ""
		case filepath.Ext(path) == ".onnx":
			files, _ := weights.Files(&job.Start{Weights: path}, "")
			return roleIf(out.isAny(append(files, path)...), "the model "+path)
		case out.isAny(path):
			return roleIf(!out.Successor, "the model")
		}
		return roleIf(out.isBaseOf(path), "the base of the model "+path)
	}
}

// isBaseOf reports whether a model that was written with --without-base needs the file. A successor stands in for an earlier result.
func (e existing) isBaseOf(model string) bool {
	mayBe := func(b delta.Base) bool {
		return b.Size == e.info.Size() || b.Result && filepath.Ext(e.Path) == ModelSuffix
	}
	if d, _ := delta.Peek(nil, model); d == nil || !slices.ContainsFunc(d.Base, mayBe) { // Locate may hash gigabytes
		return false
	}
	base, _ := delta.Locate(nil, model)
	return slices.ContainsFunc(base, func(b delta.Base) bool { return e.isAny(b.Path) && !(b.Result && e.Successor) })
}

// pretrainedModel is the weights, settings and tokenizer in a folder or in the cache of the hub. Other files there are not read.
func pretrainedModel(root, name string) Input {
	return func(_ context.Context, out existing) string {
		if name == "" {
			return ""
		}
		folder := hub.Locate(nil, root, name)
		files := matches(folder.Dir, "config.json", "*_config.json", "tokenizer.*", "vocab.*", "merges.txt", "special_tokens_map.json",
			"added_tokens.json", "chat_template.*", "adapter_model.*")
		if f, err := pretrained.Open(folder); err == nil {
			names, _ := f.WeightFiles()
			for _, file := range append(names, f.ConfigFiles()...) {
				files = append(files, filepath.Join(folder.Dir, file))
			}
		}
		return roleIf(out.isAny(files...), "the pretrained model "+name)
	}
}

// matches returns the paths of the files in dir that match one of the patterns.
func matches(dir string, patterns ...string) (paths []string) {
	for _, pattern := range patterns {
		names, _ := fs.Glob(os.DirFS(dir), pattern) // the patterns are valid
		for _, name := range names {
			paths = append(paths, filepath.Join(dir, name))
		}
	}
	return paths
}
