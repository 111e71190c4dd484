package intake

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// withUpload rewrites a job that lists its files in a pb.Upload message, so that it matches what package client would
// have sent for the same files. It marks categorical columns, and fixes each pretrained model at the commit that was
// uploaded.
func withUpload(reader job.Reader, spec *job.Spec, r *pb.SubmitRequest) (text []byte, overrides []string, err error) {
	if paths := pathsOf(spec); len(r.Upload.Files) == 0 && len(paths) > 0 {
		return nil, nil, &MissingData{"the upload has no files, but the job needs " + suggest.Shortened(pathscope.RedactAll(paths)), paths}
	}
	overrides = r.Overrides
	if types := categoriesOverride(spec, r.Upload); types != "" {
		overrides = append(slices.Clip(overrides), types)
		if spec, err = reader.Decode(Request{Job: r}.fileName(), r.JobYaml, overrides); err != nil {
			return nil, nil, err
		}
	}
	if len(modelsOf(spec)) == 0 {
		return r.JobYaml, overrides, nil
	}
	if spec, err = pinCommits(spec, r.Upload); err != nil {
		return nil, nil, err
	}
	return spec.Text(), nil, nil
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

// Abridged returns a copy of an upload with only the files that Read needs: the first file, the files of pretrained
// models, and the files that list categorical columns.
func Abridged(u *pb.Upload) *pb.Upload {
	short := &pb.Upload{Root: u.Root}
	for i, f := range u.Files {
		if i == 0 || hub.IsRef(f.Path) || len(f.Categories) > 0 {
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

// pinCommits returns the job with each model from the Hub pinned to the commit that was uploaded.
func pinCommits(spec *job.Spec, u *pb.Upload) (*job.Spec, error) {
	commits := map[string][]string{} // the uploaded commits of each repository
	for _, f := range u.Files {
		if ref, _, ok := splitHubFile(f.Path); ok && !slices.Contains(commits[ref.Repo], ref.Revision) {
			commits[ref.Repo] = append(commits[ref.Repo], ref.Revision)
		}
	}
	var settings []job.Setting
	models := modelsOf(spec)
	for _, field := range slices.Sorted(maps.Keys(models)) {
		if !hub.IsRef(models[field]) {
			continue
		}
		ref, err := hub.ParseRef(models[field])
		switch have := commits[ref.Repo]; {
		case err != nil:
		case len(have) == 0 || ref.Pinned() && !slices.Contains(have, ref.Revision):
			err = fmt.Errorf("the model %s is not in the upload, and the cluster does not download models. "+
				"Upload each of the model's files under a name such as hf://%s@COMMIT/config.json", ref, ref.Repo)
		case ref.Pinned():
		case len(have) > 1:
			err = fmt.Errorf("the upload has several revisions (%s) of the model %s; "+
				"choose one in the job, as in hf://%[2]s@COMMIT", strings.Join(have, " and "), ref.Repo)
		default:
			settings = append(settings, job.Setting{Path: field, Value: hub.Ref{Repo: ref.Repo, Revision: have[0]}.String()})
		}
		if err != nil {
			return nil, spec.Explain(nn.Error{Path: field, Msg: err.Error()})
		}
	}
	return spec.With(settings...)
}
