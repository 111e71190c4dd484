package provenance

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/input/layout"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Limits of the search: the levels of folders below the root, and the files and folders that are read.
const (
	maxDepth      = 3
	maxCandidates = 64
)

// Locate finds the data files that a pinned job does not name yet below root, and returns the job
// with its data. Where no file has the recorded records, it takes the most similar one.
func Locate(ctx context.Context, spec *job.Spec, root string, p *model.Provenance) (*prepare.Job, error) {
	if _, err := spec.Data.LoadTokenizers(root, nil); err != nil { // otherwise every file would seem unreadable
		return nil, spec.Explain(err)
	}
	for _, split := range splits() {
		fields := slices.DeleteFunc(unnamed(spec), func(f string) bool { return !strings.HasPrefix(f, "data."+string(split)) })
		if len(fields) == 0 {
			continue
		}
		names, err := candidates(root, spec.Data.Format, split)
		if err != nil {
			return nil, fmt.Errorf("--data-root: %w", err)
		}
		if spec, err = (search{root, split, p.Data[split]}).best(ctx, spec, assignments(fields, names)); err != nil {
			return nil, err
		}
		if spec == nil {
			return nil, fmt.Errorf("found no file for data.%s below %s: name it with --set %s=PATH", split, root, strings.TrimSuffix(fields[0], ".path"))
		}
	}
	return prepare.Outline(ctx, spec, root)
}

// search looks for the files of one split.
type search struct {
	root  string
	split shard.Split
	want  model.DataDigest
}

// best returns the job with the choice of files whose records are nearest to the wanted ones, or nil
// if none can be read.
func (s search) best(ctx context.Context, spec *job.Spec, choices [][]job.Setting) (best *job.Spec, err error) {
	var least []int64
	for _, choice := range choices {
		tried, err := spec.With(choice...)
		if err != nil {
			continue
		}
		got, ok := s.read(ctx, *tried)
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if !ok {
			continue
		}
		if got.SHA256 == s.want.SHA256 {
			return tried, nil
		}
		equal := len(got.Shards) - len(changedShards(got, s.want))
		distance := []int64{-int64(equal), max(got.Records-s.want.Records, s.want.Records-got.Records)}
		if best == nil || slices.Compare(distance, least) < 0 {
			best, least = tried, distance
		}
	}
	return best, nil
}

// read returns the digest of the split, read without the splits that have no files yet.
func (s search) read(ctx context.Context, spec job.Spec) (d model.DataDigest, ok bool) {
	for _, f := range []*dataset.Files{&spec.Data.Validation, &spec.Data.Test} {
		if f.Path == model.Unnamed || f.Images == model.Unnamed {
			*f = dataset.Files{}
		}
	}
	all, err := prepare.ReadData(ctx, &spec, s.root)
	if err != nil && (spec.Start.Weights != "" || spec.Start.Vocabulary != "" || len(spec.Pretrained) > 0) {
		all, err = dataset.BuildAll(ctx, spec.Data, s.root) // the base may be the wrong one, which Locate then reports
	}
	m := map[shard.Split]*shard.Manifest{shard.Train: all.Train, shard.Validation: all.Validation, shard.Test: all.Test}[s.split]
	if err != nil || m == nil {
		return d, false
	}
	return model.DigestOf(m), true
}

// assignments returns all ways to give each field one of the names.
func assignments(fields, names []string) (all [][]job.Setting) {
	if len(fields) == 0 {
		return [][]job.Setting{nil}
	}
	rests := assignments(fields[1:], names)
	for _, name := range names {
		for _, rest := range rests {
			all = append(all, append([]job.Setting{{Path: fields[0], Value: name}}, rest...))
		}
	}
	return all
}

// candidates returns the files and folders below root that may hold a split, the likeliest first.
// It follows symbolic links, and skips folders that it cannot read.
func candidates(root, format string, split shard.Split) (names []string, err error) {
	if _, err := os.ReadDir(root); err != nil {
		return nil, err
	}
	unlikely := map[string]int{}
	var visit func(name string, level int)
	visit = func(name string, level int) {
		info, err := os.Stat(filepath.Join(root, name))
		base := strings.ToLower(path.Base(name))
		if err != nil || !info.IsDir() && !(info.Mode().IsRegular() && mayHold(format, base)) {
			return
		}
		names, unlikely[name] = append(names, name), level
		if !strings.Contains(base, string(split)[:3]) {
			unlikely[name] += maxDepth
		}
		mayBeProgram := !info.IsDir() && path.Ext(base) == "" && format == "csv"
		if mayBeProgram || info.IsDir() != (format == "images") || slices.Contains([]string{".log", ".out", ".md", ".py", ".ipynb"}, path.Ext(base)) {
			unlikely[name] += maxDepth
		}
		if !info.IsDir() || level == maxDepth {
			return
		}
		entries, _ := os.ReadDir(filepath.Join(root, name))
		var files []string
		for _, e := range entries {
			if !e.IsDir() {
				files = append(files, e.Name())
			}
			if !strings.HasPrefix(e.Name(), ".") && (e.IsDir() || e.Type()&fs.ModeSymlink != 0 || mayHold(format, strings.ToLower(e.Name()))) {
				visit(path.Join(name, e.Name()), level+1)
			}
		}

		if found := layout.OfNames(files, format == "images").Splits[string(split)]; found != "" {
			found = path.Join(name, found)
			if _, listed := unlikely[found]; !listed {
				names = append(names, found)
			}
			unlikely[found] = level - maxDepth
		}
	}
	visit(".", 0)
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(unlikely[a], unlikely[b]) })
	return names[:min(len(names), maxCandidates)], nil
}

// mayHold reports whether a file of that name can be a split.
func mayHold(format, name string) bool {
	if format == "images" {
		return strings.Contains(name, ".tar") || strings.HasSuffix(name, ".tgz") || path.Ext(name) == ".parquet"
	}
	return !slices.Contains([]string{".safetensors", ".onnx", ".yaml", ".yml", ".jpg", ".jpeg", ".png", ".webp"}, path.Ext(name))
}
