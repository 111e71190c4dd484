package coordinator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// receiveUpload checks a job whose files an Upload message lists. It turns the request into the
// one that package client would have made: the list is a file, and its id the data root.
func (c *Coordinator) receiveUpload(ctx context.Context, reader job.Reader, r *pb.SubmitRequest) (*cluster.Submit, error) {
	if r.DataRoot != "" {
		return nil, errors.New("data_root and upload are both set; give data_root for files of the cluster, or upload for files that were sent")
	}
	spec, err := reader.Decode(cmp.Or(r.FileName, "job.yaml"), r.JobYaml, r.Overrides)
	if err != nil {
		return nil, err
	}
	if paths := pathsOf(spec); len(r.Upload.Files) == 0 && len(paths) > 0 {
		return nil, missingData{paths}
	}
	listed := proto.CloneOf(r)
	listed.Upload = nil
	if types := categoriesOverride(spec, r.Upload); types != "" {
		listed.Overrides = append(listed.Overrides, types)
		if spec, err = reader.Decode(cmp.Or(r.FileName, "job.yaml"), r.JobYaml, listed.Overrides); err != nil {
			return nil, err
		}
	}
	if len(modelsOf(spec)) > 0 {
		if spec, err = pinCommits(spec, r.Upload); err != nil {
			return nil, err
		}
		listed.JobYaml, listed.Overrides = spec.Canonical(), nil
	}
	if listed.DataRoot, err = c.data.store.PutList(ctx, cmp.Or(r.Upload.Root, "/"), entriesOf(r.Upload)); err != nil {
		return nil, err
	}
	op, err := c.receive(ctx, listed)
	if err == nil {
		op.Settings = r.Overrides
	}
	return op, err
}

// neededPaths is the error of a job that was submitted without its files. It lists what to upload.
type neededPaths []string

func (p neededPaths) Error() string {
	return "the upload has no files, but the job needs " + shortened(pathscope.RedactAll(p))
}

// pathsOf returns the files, folders and models that a job names, except those of a named dataset.
func pathsOf(spec *job.Spec) (paths neededPaths) {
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

// modelsOf returns the pretrained models of a job by their fields, with the encoders of an automatic one.
func modelsOf(spec *job.Spec) map[string]string {
	models := maps.Collect(spec.Models())
	if a := spec.Auto; a != nil {
		models["model.auto.text_encoder"], models["model.auto.image_encoder"] = a.TextEncoder, a.ImageEncoder
		maps.DeleteFunc(models, func(_, model string) bool { return model == "" })
	}
	return models
}

// hubFile matches the path of a file of a model from the Hugging Face Hub.
var hubFile = regexp.MustCompile(`^(hf://[^@]+@(?:[0-9a-f]{40}|[0-9a-f]{64}))/(.+)$`)

// splitHubFile returns the model and the file that a path of an Upload names, if it is of that form.
func splitHubFile(path string) (ref hub.Ref, file string, ok bool) {
	m := hubFile.FindStringSubmatch(path)
	if m == nil {
		return hub.Ref{}, "", false
	}
	ref, err := hub.ParseRef(m[1])
	return ref, m[2], err == nil
}

// entriesOf returns the files of an upload at the paths where jobs look for them.
func entriesOf(u *pb.Upload) []blobstore.Entry {
	entries := make([]blobstore.Entry, len(u.Files))
	for i, f := range u.Files {
		entries[i] = blobstore.Entry{Path: f.Path, File: blobstore.FileOf(&pb.FilePart{Sha256: f.Sha256, Size: f.Size})}
		if ref, file, ok := splitHubFile(f.Path); ok {
			entries[i].Path = ref.UploadDir() + "/" + file
		}
	}
	return entries
}

// pinCommits returns the job with each model from the Hub pinned to the commit that was uploaded.
func pinCommits(spec *job.Spec, u *pb.Upload) (*job.Spec, error) {
	commits := map[string][]string{} // by repository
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
			err = fmt.Errorf("the upload lacks %s, and a cluster downloads nothing; list its files as hf://%s@COMMIT/config.json and so on", ref, ref.Repo)
		case ref.Pinned():
		case len(have) > 1:
			err = fmt.Errorf("the upload has the commits %s of %s; name one of them, as in hf://%[2]s@COMMIT", strings.Join(have, " and "), ref.Repo)
		default:
			settings = append(settings, job.Setting{Path: field, Value: hub.Ref{Repo: ref.Repo, Revision: have[0]}.String()})
		}
		if err != nil {
			return nil, spec.Explain(nn.Error{Path: field, Msg: err.Error()})
		}
	}
	return spec.With(settings...)
}
