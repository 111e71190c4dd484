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
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
	"github.com/lockstep-ml/lockstep/internal/jobinput/weights"
	"github.com/lockstep-ml/lockstep/internal/models/delta"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// Files returns an [Input] that protects the given files from being overwritten. The role describes them in the error
// message, as in "the job file". Empty paths are ignored.
func Files(role string, paths ...string) Input {
	return func(_ context.Context, out existing) string { return roleIf(out.isAny(paths...), role) }
}

func roleIf(is bool, role string) string {
	if is {
		return role
	}
	return ""
}

// Stdin returns an [Input] that matches the file from which standard input is redirected, if any.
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

// Job returns an [Input] that matches the job file or data at path, and every file that the job reads: its data,
// initial weights and pretrained models. If spec is nil, only path is matched.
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

// Records returns an [Input] that matches the files given by --records, which have the same format as the job's data.
// The path may be a file, a folder or a glob pattern. Images that a table refers to are included.
func Records(format dataset.Spec, path string) Input {
	return Data("--records", format, "", path)
}

// Data returns an [Input] that matches additional files, folders or glob patterns that have the format of the job's
// data but are not part of the job.
func Data(role string, format dataset.Spec, root string, paths ...string) Input {
	var all []Input
	for _, path := range paths {
		all = append(all, data(dataset.Spec{Format: format.Format, Options: format.Options, Train: dataset.Files{Path: path}}, root, role))
	}
	return anyOf(all...)
}

// data returns an [Input] that protects the files of a dataset from being overwritten. The role describes them in the
// error message. If it is empty, the name of their job field is used instead, such as data.train.
func data(s dataset.Spec, root, role string) Input {
	return func(ctx context.Context, out existing) string {
		if s.Local() != nil { // A named dataset is stored on the cluster, so it has no local files.
			return ""
		}
		for field, name := range s.Fields() {
			files := []string{s.Scope.Path(root, name)}
			if out.mayLieBelow(files[0], s.Format) {
				below, _ := s.FilesOf(ctx, root, field, name)
				// A job reads only the images in class subfolders, so ignore any other image. Data from outside the
				// job, such as --records, needs no classes, so all of its images count as inputs.
				if s.Format == "images" && role == "" && !isPart(out.Path) {
					under := map[string]string{"data.train": s.Train.Under, "data.test": s.Test.Under, "data.validation": s.Validation.Under}[field]
					below = inClasses(below, filepath.Join(files[0], under))
				}
				if s.Format == "images" && isPart(out.Path) && slices.ContainsFunc(below, func(name string) bool { return filekind.Is(name, filekind.Image) }) {
					below = nil // If a folder has plain image files, the archives and Parquet files in it are not read.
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

// inClasses returns only the files that are in subfolders of dir, which represent classes. A job does not read other
// images, such as a plot that was saved next to the class folders.
func inClasses(files []string, dir string) []string {
	return slices.DeleteFunc(files, func(file string) bool {
		name, err := filepath.Rel(dir, file)
		return err == nil && (!filepath.IsLocal(name) || filepath.Dir(name) == ".")
	})
}

// mayLieBelow reports whether the output file could be part of the data at path. If not, the caller can skip listing
// the data's files.
func (e existing) mayLieBelow(path, format string) bool {
	info, err := os.Stat(path)
	if err != nil || info.IsDir() { // The path is a glob pattern or a folder.
		// The listing of an image folder includes files that the reader skips. Such a folder therefore needs to be
		// listed only if the output is an image, an archive or a Parquet file.
		return format != "images" || isImage(e.Path) || isPart(e.Path)
	}
	// A table may refer to image files. Do not look into a pipe, which can be read only once.
	return info.Mode().IsRegular() && isImage(e.Path)
}

// isPart reports whether the file's extension is that of an archive or a Parquet file, which may hold part of an image
// dataset.
func isPart(path string) bool { return filekind.Is(path, filekind.Part) }

func isImage(path string) bool {
	return inventory.File{Name: path, Open: func() (io.ReadCloser, error) { return os.Open(path) }}.IsImage()
}

// Model returns an [Input] that matches all files of the model at path. That is a model file with its base weights, an
// ONNX file with its external tensors, or the folder of a pretrained model.
func Model(path string) Input {
	return func(ctx context.Context, out existing) string {
		switch info, err := os.Stat(path); {
		case err != nil || info.IsDir():
			return pretrainedModel("", path)(ctx, out)
		case !info.Mode().IsRegular(): // Do not look into a pipe, which can be read only once.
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

// isBaseOf reports whether the output file holds base weights that the given model needs, because the model was written
// with --without-base. There is one exception. If those weights are a model trained by lockstep, a model derived from
// it (see Output.Successor) may replace them, because it can serve as the base instead.
func (e existing) isBaseOf(model string) bool {
	mayBe := func(b delta.Base) bool {
		return b.Size == e.info.Size() || b.Result && filepath.Ext(e.Path) == ModelSuffix
	}
	// Check sizes and extensions first, because Locate may have to hash gigabytes.
	if d, _ := delta.Peek(nil, model); d == nil || !slices.ContainsFunc(d.Base, mayBe) {
		return false
	}
	base, _ := delta.Locate(nil, model)
	return slices.ContainsFunc(base, func(b delta.Base) bool { return e.isAny(b.Path) && !(b.Result && e.Successor) })
}

// pretrainedModel returns an [Input] that matches the weights, configuration and tokenizer files of a pretrained model,
// in a local folder or in the Hugging Face cache. Other files in that folder are not inputs.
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
		names, _ := fs.Glob(os.DirFS(dir), pattern) // Glob fails only for malformed patterns, and these are valid.
		for _, name := range names {
			paths = append(paths, filepath.Join(dir, name))
		}
	}
	return paths
}
