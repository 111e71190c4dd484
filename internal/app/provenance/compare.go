package provenance

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/resolve"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// manyShards is the number of shards from which it is telling that all of them differ.
const manyShards = 4

// Compare says how the data of a job differ from the recorded ones; it returns no lines if they do not. fit is the model's fit, or nil.
//
// A model has no copy of its data. It has the number of records, checksums of their shards, and statistics of the
// training rows, so a line that goes beyond those says "probably", or names the possible causes.
func Compare(j *prepare.Job, p *model.Provenance, fit *shard.Fit) []string {
	now := &j.Train.Manifest.Fit
	if fit == nil {
		fit = now
	}
	if tableOptions(j.Spec) != nil && p.Edition >= edition.First { // the metadata of older models do not count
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
			lines = append(lines, fmt.Sprintf("data.%s is encoded as data.train is, so it cannot be compared", s.split))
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
	if len(lines) == 0 && p.Edition >= edition.First {
		lines = append(lines, compareRanges(now, fit)...)
	}
	return lines
}

// source is the files of a split, with all splits that are drawn from them.
type source struct {
	split shard.Split
	parts []part
}

// part is a split as it is now, and as it was recorded.
type part struct {
	split     shard.Split
	manifest  *shard.Manifest
	got, want model.DataDigest
}

// sourcesOf returns the sources of a job, that of the training data first.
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

// countLine describes a source with another number of records.
func (s source) countLine(j *prepare.Job) string {
	got, want := s.records()
	line := fmt.Sprintf("data.%s has %d records, expected %d", s.split, got, want)
	if len(s.parts) > 1 {
		line += ", with those that are held out"
	}
	if got > want {
		return fmt.Sprintf("%s: %d added", line, got-want)
	}

	line = fmt.Sprintf("%s: %d removed", line, want-got)
	if path := filesOf(j.Spec, s.split).Path; path != "" {
		if !filepath.IsAbs(path) {
			path = filepath.Join(j.Root, path)
		}
		if info, err := os.Stat(path); err != nil || info.IsDir() { // a pattern or a folder
			line += ", or one of its files is missing"
		}
	}
	return line
}

// changedOrReordered describes a source of which nothing is known but that all its shards differ.
func (s source) changedOrReordered() string {
	return fmt.Sprintf("data.%s has as many records as expected, but they are in another order or have other values", s.split)
}

func (p part) hasRecordedShards() bool { return len(changedShards(p.got, p.want)) < len(p.got.Shards) }

// locate says where a split differs, if some records of its source are the recorded ones.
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
		return name + " has changed values, or some of its records have changed places"
	case p.manifest.Preshuffled: // a shard has records from all parts of the files
		return fmt.Sprintf("%s differs in %d of its %d shards", name, len(changed), len(p.got.Shards))
	}
	first := p.manifest.Shards[changed[0]]
	return fmt.Sprintf("%s differs in %d of its %d shards, first among records %d to %d", name, len(changed), len(p.got.Shards), first.First+1, first.First+first.Records)
}

// changedShards returns the indices of the shards of got that want does not have at that place.
func changedShards(got, want model.DataDigest) (changed []int) {
	for i, s := range got.Shards {
		if i >= len(want.Shards) || s != want.Shards[i] {
			changed = append(changed, i)
		}
	}
	return changed
}
