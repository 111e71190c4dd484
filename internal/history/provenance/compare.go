package provenance

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// manyShards is the minimum number of shards (chunks of records with separate checksums) for suspecting that a table's
// rows were reordered. An edited value would change only one shard. If there are this many and all of them differ,
// reordering is the likely cause.
const manyShards = 4

// Compare describes how a job's current data differs from the data that a model was trained on. It returns one line per
// difference, and no lines if the data is the same. The fit argument holds the column statistics stored in the model,
// and may be nil.
//
// A model contains no copy of its data, only record counts, shard checksums and statistics of the training rows. A line
// that goes beyond this evidence therefore says "probably", or lists the possible causes.
func Compare(j *prepare.Job, p *model.Provenance, fit *shard.Fit) []string {
	now := &j.Train.Manifest.Fit
	if fit == nil {
		fit = now
	}
	// Compare the column names first, because a different set of columns changes every record. Skip this for models
	// from older releases, whose metadata is not compared.
	if tableOptions(j.Spec) != nil && p.Edition >= edition.First {
		if lines := compareNames(now, fit); len(lines) > 0 {
			return lines
		}
	}

	lines := []string{}
	for _, s := range sourcesOf(j, p) {
		got, want := s.records()
		switch differing := s.differing(); {
		case len(differing) == 0:
		case got != want:
			lines = append(lines, s.countLine(j))
		case s.split != shard.Train && len(lines) > 0 && !now.Same(*fit):
			lines = append(lines, fmt.Sprintf("data.%s cannot be compared, because its encoding depends on data.train, which has changed", s.split))
		// Some of the records are unchanged, so the difference can be narrowed down to splits or shards.
		case len(differing) < len(s.parts) || slices.ContainsFunc(differing, part.hasRecordedShards):
			for _, p := range differing {
				lines = append(lines, p.locate(s.split))
			}
		case s.split == shard.Train:
			lines = append(lines, compareValues(j, fit, s)...)
		default:
			lines = append(lines, s.changedOrReordered())
		}
	}
	// The encoded records are the same, but normalization may be hiding a change in a column's unit.
	if len(lines) == 0 && p.Edition >= edition.First {
		lines = append(lines, compareRanges(now, fit)...)
	}
	return lines
}

// source is one set of data files, together with all splits that are read from it. For example, a validation set may be
// held out of the training files.
type source struct {
	split shard.Split
	parts []part
}

// part describes one dataset split. It holds the digest of the split's current data, and the digest that the model
// recorded during training.
type part struct {
	split     shard.Split
	manifest  *shard.Manifest
	got, want model.DataDigest
}

// sourcesOf groups a job's splits by the files that they are read from. The training files come first.
func sourcesOf(j *prepare.Job, p *model.Provenance) []source {
	all := []source{{split: shard.Train}}
	for split, s := range j.Splits() {
		own := part{split, s.Manifest, model.DigestOf(s.Manifest), p.Data[split]}
		if split == shard.Train || resolve.InTrainingFile(filesOf(j.Spec, split)) {
			all[0].parts = append(all[0].parts, own)
		} else {
			all = append(all, source{split, []part{own}})
		}
	}
	return all
}

func (s source) records() (got, want int64) {
	for _, p := range s.parts {
		got, want = got+p.got.Records, want+p.want.Records
	}
	return got, want
}

func (s source) differing() []part {
	return slices.DeleteFunc(slices.Clone(s.parts), func(p part) bool { return p.got.SHA256 == p.want.SHA256 })
}

// countLine returns the message for data files whose number of records has changed.
func (s source) countLine(j *prepare.Job) string {
	got, want := s.records()
	line := fmt.Sprintf("data.%s has %d records, expected %d", s.split, got, want)
	if len(s.parts) > 1 {
		line += ", including the held-out ones"
	}
	if got > want {
		return fmt.Sprintf("%s: %d added", line, got-want)
	}

	line = fmt.Sprintf("%s: %d removed", line, want-got)
	if path := filesOf(j.Spec, s.split).Path; path != "" {
		if !filepath.IsAbs(path) {
			path = filepath.Join(j.Root, path)
		}
		if info, err := os.Stat(path); err != nil || info.IsDir() {
			// The path is a glob pattern or a folder, so a whole file may be missing.
			line += ", or one of its files is missing"
		}
	}
	return line
}

// changedOrReordered returns the message for data files that have the expected number of records, but in which every
// shard (chunk of records) has a different checksum than during training, for an unknown reason.
func (s source) changedOrReordered() string {
	return fmt.Sprintf("data.%s has as many records as expected, but they are in another order or have other values", s.split)
}

func (p part) hasRecordedShards() bool { return len(changedShards(p.got, p.want)) < len(p.got.Shards) }

// locate returns a message that narrows down where a dataset split differs from the data that the model was trained on.
// It is used when other parts of the same data files are unchanged.
func (p part) locate(source shard.Split) string {
	name := "data." + string(p.split)
	if p.split != source {
		name += ", which is held out of data.train,"
	}

	changed := changedShards(p.got, p.want)
	switch {
	case p.got.Records != p.want.Records:
		return fmt.Sprintf("%s has %d records, expected %d: rows have moved between the splits", name, p.got.Records, p.want.Records)
	case len(changed) == 0 || !p.hasRecordedShards():
		return name + " has changed values, or some of its records are in a different order"
	case p.manifest.Preshuffled:
		// After shuffling, a shard contains records from all over the files, so its position means nothing to the user.
		return fmt.Sprintf("%s differs in %d of its %d shards", name, len(changed), len(p.got.Shards))
	}
	first := p.manifest.Shards[changed[0]]
	return fmt.Sprintf("%s differs in %d of its %d shards, first among records %d to %d", name, len(changed), len(p.got.Shards), first.First+1, first.First+first.Records)
}

// changedShards returns the indices of the current shards whose checksum differs from the recorded shard at the same
// index.
func changedShards(got, want model.DataDigest) (changed []int) {
	for i, s := range got.Shards {
		if i >= len(want.Shards) || s != want.Shards[i] {
			changed = append(changed, i)
		}
	}
	return changed
}
