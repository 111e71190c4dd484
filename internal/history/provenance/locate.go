package provenance

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Locate finds the data that a model was trained on. The job that a model file records has no file paths, so Locate
// searches the data root for files with the same content. It returns the job, prepared with that data. The job's
// pretrained models must already be pinned to exact revisions.
//
// If no file has exactly the recorded records, Locate takes the most similar file. If that is a table that the job
// cannot read, the error is an [*Unreadable]. If the network does not fit its records, the error is a [*Changed].
// Ignored columns that the table lacks are removed from the returned job.
func Locate(ctx context.Context, spec *job.Spec, root string, p *model.Provenance) (*prepare.Job, error) {
	// Check the tokenizers first. If one were missing, every candidate file would seem unreadable.
	if _, err := spec.Data.LoadTokenizers(root, nil); err != nil {
		return nil, spec.Explain(err)
	}
	found := map[shard.Split]attempt{}
	for _, split := range splits() {
		fields := slices.DeleteFunc(unnamed(spec), func(f string) bool { return !strings.HasPrefix(f, "data."+string(split)) })
		if len(fields) == 0 && (tableOptions(spec) == nil || resolve.InTrainingFile(filesOf(spec, split))) {
			continue
		}
		best, err := newSearch(spec, root, split, p).find(ctx, spec, fields)
		if err != nil {
			return nil, err
		}
		spec, found[split] = best.spec, best
	}

	if err := checkDistinct(spec, found, root, p); err != nil {
		return nil, err
	}
	j, err := prepare.Outline(ctx, spec, root)
	if err != nil {
		return nil, asChangedError(ctx, spec, root, p, err)
	}
	return j, nil
}

// checkDistinct returns an error if the search for a split settled on the file of another split, because the split's
// own file is missing.
func checkDistinct(spec *job.Spec, found map[shard.Split]attempt, root string, p *model.Provenance) error {
	for _, split := range splits() {
		for _, other := range splits() {
			a, b := found[split], found[other]
			// In formats other than tables, one folder may legitimately hold several splits.
			sameRows := a.rows == b.rows || tableOptions(spec) != nil
			shared := b.spec != nil && filesOf(spec, split) == filesOf(spec, other) && sameRows && p.Data[split].SHA256 != p.Data[other].SHA256
			if a.searched && !a.exact && shared && (b.exact || a.distance[1] > b.distance[1]) {
				return notFound(split, "data."+string(split), root)
			}
		}
	}
	return nil
}

func notFound(split shard.Split, field, root string) error {
	return fmt.Errorf("found no file for data.%s below %s: name it with --set %s=PATH", split, root, strings.TrimSuffix(field, ".path"))
}

// filesOf returns the files of a split.
func filesOf(spec *job.Spec, split shard.Split) dataset.Files {
	return map[shard.Split]dataset.Files{shard.Train: spec.Data.Train, shard.Validation: spec.Data.Validation, shard.Test: spec.Data.Test}[split]
}

// search looks for the files from which one dataset split, such as the test set, was read when a model was trained.
type search struct {
	root  string
	split shard.Split
	want  model.DataDigest
	// rows is the number of records that the split's files had during training. It includes the records that were held
	// out of those files for validation or testing.
	rows int64
}

func newSearch(spec *job.Spec, root string, split shard.Split, p *model.Provenance) search {
	return search{root: root, split: split, want: p.Data[split], rows: rowsInFiles(spec, split, p.Data)}
}

// rowsInFiles returns the number of records in a split's files. For the training split, that includes the splits that
// are held out of its files.
func rowsInFiles(spec *job.Spec, split shard.Split, data map[shard.Split]model.DataDigest) (rows int64) {
	for _, part := range splits() {
		if part == split || split == shard.Train && resolve.InTrainingFile(filesOf(spec, part)) {
			rows += data[part].Records
		}
	}
	return rows
}

// attempt is the result of reading a split from one candidate choice of files.
type attempt struct {
	spec  *job.Spec
	err   error // why the files cannot be read
	exact bool  // exact is true if the files contain exactly the records that the model was trained or evaluated on.
	rows  int64 // rows is the number of records in the files, including held-out splits.
	// distance measures how far the files are from the data that the model recorded. Distances are compared
	// lexicographically, and lower is better. The first element is the negated number of shards with matching
	// checksums, and the second is the difference in the number of rows.
	distance []int64
	searched bool // searched is true if the files were found by searching, and false if the user specified them.
}

// find chooses files for the given job fields, which have no path yet. It returns the choice whose content is most
// similar to the data that the model recorded during training.
func (s search) find(ctx context.Context, spec *job.Spec, fields []string) (attempt, error) {
	var names []string
	var err error
	if len(fields) > 0 {
		if names, err = inventory.Candidates(ctx, s.root, spec.Data.Format, string(s.split)); err != nil {
			return attempt{}, fmt.Errorf("--data-root: %w", err)
		}
	}
	best, failed := s.best(ctx, spec, assignments(fields, names))

	// A table that the job cannot read may still be the best match, for example if it lacks only ignored columns.
	m := s.nearestMisfit(ctx, failed)
	if m != nil && m.isNearerThan(best) {
		m.attempt = s.withoutIgnored(ctx, m)
		best = m.attempt
	}
	best.searched = len(fields) > 0

	switch {
	case ctx.Err() != nil:
		return attempt{}, context.Cause(ctx)
	case best.err != nil:
		return attempt{}, s.explain(ctx, m)
	case best.spec != nil:
		return best, nil
	case len(failed) > 0 && !best.searched:
		return attempt{}, failed[0].err
	}

	err = notFound(s.split, append(fields, "data."+string(s.split))[0], s.root)
	if len(failed) > 0 && tableOptions(spec) == nil {
		err = fmt.Errorf("%w\nthe file that matches best cannot be read: %s", err, cause(failed[0].err))
	}
	return attempt{}, err
}

// best tries each choice of files, and returns the readable choice that is most similar to the data that the model
// recorded. If no choice is readable, the result's spec field is nil. Unless there is an exact match, best also returns
// the attempts that failed.
func (s search) best(ctx context.Context, spec *job.Spec, choices [][]job.Setting) (best attempt, failed []attempt) {
	for _, choice := range choices {
		tried, err := spec.With(choice...)
		if err != nil || ctx.Err() != nil {
			continue
		}
		switch a := s.try(ctx, tried); {
		case a.exact:
			return a, nil
		case a.err != nil:
			failed = append(failed, a)
		case best.spec == nil || slices.Compare(a.distance, best.distance) < 0:
			best = a
		}
	}
	return best, failed
}

func (s search) try(ctx context.Context, spec *job.Spec) attempt {
	data, err := s.read(ctx, *spec)
	if err != nil {
		return attempt{spec: spec, err: err}
	}
	got, rows := data[s.split], rowsInFiles(spec, s.split, data)
	equal := len(got.Shards) - len(changedShards(got, s.want))
	return attempt{spec: spec, exact: got.SHA256 == s.want.SHA256, rows: rows, distance: []int64{-int64(equal), difference(rows, s.rows)}}
}

// retry repeats a failed attempt with the given settings applied to its job. If the settings make the job invalid, it
// returns the original attempt.
func (s search) retry(ctx context.Context, a attempt, settings ...job.Setting) attempt {
	spec, err := a.spec.With(settings...)
	if err != nil {
		return a
	}
	return s.try(ctx, spec)
}

func difference(a, b int64) int64 { return max(a-b, b-a) }

// read reads the job's data and returns the digest of each split. It skips validation and test splits whose files have
// not been found yet. For a table, it also skips a validation or test split that has its own file, unless that is the
// split being searched for.
func (s search) read(ctx context.Context, spec job.Spec) (map[shard.Split]model.DataDigest, error) {
	for split, f := range map[shard.Split]*dataset.Files{shard.Validation: &spec.Data.Validation, shard.Test: &spec.Data.Test} {
		if f.Path == model.Unnamed || f.Images == model.Unnamed || split != s.split && tableOptions(&spec) != nil && !resolve.InTrainingFile(*f) {
			*f = dataset.Files{}
		}
	}
	all, err := prepare.ReadData(ctx, &spec, s.root)
	if err != nil && (spec.Start.Weights != "" || spec.Start.Vocabulary != "" || len(spec.Pretrained) > 0) {
		// The failure may be due to the wrong initial weights, so read the data without them. Locate reports wrong
		// weights later.
		all, err = dataset.BuildAll(ctx, spec.Data, s.root)
	}
	if err != nil {
		return nil, err
	}

	digests := map[shard.Split]model.DataDigest{}
	for split, m := range map[shard.Split]*shard.Manifest{shard.Train: all.Train, shard.Validation: all.Validation, shard.Test: all.Test} {
		if m != nil {
			digests[split] = model.DigestOf(m)
		}
	}
	if _, ok := digests[s.split]; !ok {
		return nil, fmt.Errorf("data.%s has no records", s.split)
	}
	return digests, nil
}

// assignments returns every way to assign one of the file names to each job field.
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
