package tables

import (
	"cmp"
	"context"
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
)

// A row stays in its split only as long as its key is the same, which is the hash of its id or of its inputs. The digests
// in this file let a later job notice old rows that have a new key, because a value was updated or the ids were
// renumbered.
//
// The inputs are divided into a few blocks of adjacent columns. A view of a row consists of its targets and at least half
// of these blocks, or of the targets alone if there is only one input. Some view thus leaves out the columns that have
// changed. For each view, the distinct rows are sorted by their hash, and the first of them form groups of four. A group's
// digest has a checksum of the four rows, and another of their keys. If a later table has a group's rows, but not its
// keys, then some old row has a new key.
//
// Model files are shared, so a digest must not reveal whether a person is in the table. It can be checked only by
// somebody who has all four rows, and it is too short to single them out among many guesses.
const (
	maxBlocks     = 6
	groupsPerView = 16
	rowsPerGroup  = 4
	keyBits       = 10 // of the 32 bits of a digest

	// Rows that were added since may lie between those of a group, so the group is looked for among this many adjacent rows.
	searchWindow = 8
	// searchedRows is the number of a view's first rows among which groups are looked for.
	searchedRows = groupsPerView * rowsPerGroup * searchWindow / 3
	// keptRows is larger, because rows whose view has several keys drop out.
	keptRows = 512

	// This many groups must have changed to rule out chance. More are needed in a coarse view, in which over one hash in
	// twenty belongs to several keys, because a new row may there look like an old one that was removed.
	minChangedGroups, minChangedCoarseGroups = 4, 7
	coarseAmbiguity                          = 0.05
)

// rowSampler collects the rows with the lowest hashes in each view of a table.
type rowSampler struct {
	hasher  *rowHasher
	blocks  []columnSet
	targets columnSet
	views   []view
}

type view struct {
	blocks uint   // has a bit for each block of the view
	limit  uint64 // rows with a higher hash cannot be among the first
	rows   []viewedRow
}

type viewedRow struct {
	hash, key   uint64
	isAmbiguous bool // Rows with other keys have the same hash.
}

func newRowSampler(o *CSV, hasher *rowHasher, rows *tablefile.Rows) *rowSampler {
	inputs := hasher.inputs
	s := &rowSampler{hasher: hasher, blocks: make([]columnSet, min(len(inputs), maxBlocks))}
	_, s.targets = inputsAndTargets(o, rows)
	for i, c := range inputs {
		block := i * len(s.blocks) / len(inputs)
		s.blocks[block] = append(s.blocks[block], c)
	}

	for blocks := range uint(1) << len(s.blocks) {
		if 2*bits.OnesCount(blocks) >= len(s.blocks) || len(s.blocks) == 1 {
			s.views = append(s.views, view{blocks: blocks, limit: 1<<64 - 1})
		}
	}
	return s
}

// see adds the current row, which has the given key.
func (s *rowSampler) see(rows *tablefile.Rows, key uint64) {
	// sums[m] covers the targets and the blocks whose bits are set in m.
	var sums [1 << maxBlocks]uint64
	sums[0] = s.hasher.content(s.targets, rows)
	for i, block := range s.blocks {
		hash := stats.FingerprintWord(s.hasher.content(block, rows) + uint64(i+1))
		for m := range 1 << i {
			sums[1<<i|m] = sums[m] + hash
		}
	}

	for i := range s.views {
		v := &s.views[i]
		if hash := stats.FingerprintWord(sums[v.blocks]); hash <= v.limit {
			v.rows = append(v.rows, viewedRow{hash: hash, key: key})
			if len(v.rows) == 4*keptRows {
				v.trim()
			}
		}
	}
}

// trim sorts the rows, merges those with equal hashes, and keeps the first keptRows.
func (v *view) trim() {
	slices.SortFunc(v.rows, func(a, b viewedRow) int { return cmp.Compare(a.hash, b.hash) })
	merged := v.rows[:0]
	for _, r := range v.rows {
		if last := len(merged) - 1; last >= 0 && merged[last].hash == r.hash {
			merged[last].isAmbiguous = merged[last].isAmbiguous || r.isAmbiguous || merged[last].key != r.key
		} else {
			merged = append(merged, r)
		}
	}

	v.rows = merged[:min(len(merged), keptRows)]
	if len(v.rows) == keptRows {
		v.limit = v.rows[keptRows-1].hash
	}
}

// identified returns the rows with the lowest hashes, without those that the view cannot tell from others.
func (v *view) identified() []viewedRow {
	v.trim()
	return slices.DeleteFunc(slices.Clone(v.rows), func(r viewedRow) bool { return r.isAmbiguous })
}

// digest returns the checksum of the rows in the high bits, and that of their keys in the lowest keyBits. Stored models
// depend on its results.
func digest(group []viewedRow) uint32 {
	var rows, keys uint64
	for _, r := range group {
		rows += r.hash
		keys += r.key
	}
	return uint32(stats.FingerprintWord(rows))<<keyBits | uint32(stats.FingerprintWord(keys))%(1<<keyBits)
}

// digests returns the value of shard.Unseen.Digests.
func (s *rowSampler) digests() [][]byte {
	all := make([][]byte, len(s.views))
	for i := range s.views {
		all[i] = []byte{}
		rows := s.views[i].identified()
		for group := range min(len(rows)/rowsPerGroup, groupsPerView) {
			all[i] = binary.LittleEndian.AppendUint32(all[i], digest(rows[group*rowsPerGroup:][:rowsPerGroup]))
		}
	}
	return all
}

// hasChanged reports whether the view has the rows of enough stored digests, but with other keys.
func (v *view) hasChanged(stored []byte) bool {
	byRows := map[uint32]uint32{}
	for ; len(stored) >= 4; stored = stored[4:] {
		old := binary.LittleEndian.Uint32(stored)
		byRows[old>>keyBits] = old
	}

	found, changed := 0, 0
	var extend func(group, candidates []viewedRow)
	extend = func(group, candidates []viewedRow) {
		if len(group) < rowsPerGroup {
			for i, r := range candidates {
				extend(append(group, r), candidates[i+1:])
			}
			return
		}
		now := digest(group)
		if old, ok := byRows[now>>keyBits]; ok {
			found++
			if old != now {
				changed++
			}
		}
	}
	rows := v.identified()
	for i := range min(len(rows), searchedRows) {
		extend([]viewedRow{rows[i]}, rows[i+1:min(i+searchWindow, len(rows))])
	}

	needed := minChangedGroups
	if float64(len(v.rows)-len(rows)) > coarseAmbiguity*float64(len(v.rows)) {
		needed = minChangedCoarseGroups
	}
	// A few corrected rows hardly affect a score, so they do not cost the user the test set.
	return changed >= needed && 3*changed >= found
}

// HasChangedRows reports whether more than about a tenth of a model's rows occur in a table with new keys, so that they
// would not stay in their splits. train is the job's training split, and digests are those that the model has stored.
func HasChangedRows(ctx context.Context, o *CSV, e *core.Env, train core.Split, digests [][]byte) (bool, error) {
	s := csvSource{WithDefaults(o), e, train.Whole()}
	var sampler *rowSampler
	err := s.eachCounted(ctx, func(rows *tablefile.Rows) error {
		if sampler == nil {
			hasher, err := s.newRowHasher(ctx, train.Holdout, &partition.Plan{Content: &partition.Content{}}, rows)
			if err != nil {
				return err
			}
			sampler = newRowSampler(s.opts, hasher, rows)
		}
		sampler.see(rows, sampler.hasher.hash(rows))
		return nil
	})
	if err != nil || sampler == nil || len(sampler.views) != len(digests) {
		return false, err
	}

	for i := range sampler.views {
		if sampler.views[i].hasChanged(digests[i]) {
			return true, nil
		}
	}
	return false, nil
}
