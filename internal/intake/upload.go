package intake

import (
	"maps"
	"regexp"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// uploadOverrides returns the overrides for a job that lists its files in a pb.Upload message, so that it matches what
// package client would have sent for the same files. They are the request's own, and one that marks categorical columns.
func uploadOverrides(spec *job.Spec, r *pb.SubmitRequest) ([]string, error) {
	if paths := pathsOf(spec); len(r.Upload.Files) == 0 && len(paths) > 0 {
		return nil, &MissingData{"the upload has no files, but the job needs " + suggest.Shortened(pathscope.RedactAll(paths)), paths}
	}
	if types := categoriesOverride(spec, r.Upload); types != "" {
		return append(slices.Clip(r.Overrides), types), nil
	}
	return r.Overrides, nil
}

// pathsOf returns the files, folders and models that a job refers to. It omits the files that come from a named dataset
// on the cluster.
func pathsOf(spec *job.Spec) (paths []string) {
	if spec.Data.Name == "" {
		paths = spec.Data.Named()
	}
	for _, file := range spec.Start.Fields() {
		paths = append(paths, file)
	}
	paths = slices.AppendSeq(paths, maps.Values(modelsOf(spec)))
	slices.Sort(paths)
	return slices.Compact(paths)
}

// modelsOf returns the pretrained models that a job uses, keyed by job field. It includes the encoders under
// model.auto.
func modelsOf(spec *job.Spec) map[string]string {
	models := maps.Collect(spec.Models())
	if a := spec.Auto; a != nil {
		models["model.auto.text_encoder"], models["model.auto.image_encoder"] = a.TextEncoder, a.ImageEncoder
		models["model.auto.finetune"] = a.Finetune
		maps.DeleteFunc(models, func(_, model string) bool { return model == "" })
	}
	return models
}

// hubFile matches the path of a file of a model from the Hugging Face Hub.
var hubFile = regexp.MustCompile(`^(hf://[^@]+@(?:[0-9a-f]{40}|[0-9a-f]{64}))/(.+)$`)

// splitHubFile splits an upload path of the form hf://owner/name@COMMIT/file into the model reference and the file
// name.
func splitHubFile(path string) (ref hub.Ref, file string, ok bool) {
	m := hubFile.FindStringSubmatch(path)
	if m == nil {
		return hub.Ref{}, "", false
	}
	ref, err := hub.ParseRef(m[1])
	return ref, m[2], err == nil
}

// Abridged returns a copy of an upload with only the files that Read needs: the first file, and the files that
// list categorical columns.
func Abridged(u *pb.Upload) *pb.Upload {
	short := &pb.Upload{Root: u.Root}
	for i, f := range u.Files {
		if i == 0 || len(f.Categories) > 0 {
			short.Files = append(short.Files, f)
		}
	}
	return short
}

// Entries converts the files of an upload to blob store entries. A file of a Hugging Face model, whose path begins with
// hf://, gets the path under which a job looks for that model's files.
func Entries(u *pb.Upload) []blobstore.Entry {
	entries := make([]blobstore.Entry, len(u.GetFiles()))
	for i, f := range u.GetFiles() {
		entries[i] = blobstore.Entry{Path: f.Path, File: blobstore.FileOf(&pb.FilePart{Sha256: f.Sha256, Size: f.Size})}
		if ref, file, ok := splitHubFile(f.Path); ok {
			entries[i].Path = ref.UploadDir() + "/" + file
		}
	}
	return entries
}

// checkUploadedModels returns an error if a job's upload lacks one of its models from the Hub.
func checkUploadedModels(spec *job.Spec) error {
	for field, model := range spec.Models() {
		if ref, err := hub.ParseRef(model); err == nil {
			if _, err := hub.Uploaded(spec.Start.Scope, ref); err != nil {
				return spec.Explain(nn.Error{Path: field, Msg: err.Error()})
			}
		}
	}
	return nil
}
