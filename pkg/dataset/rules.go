package dataset

import (
	"cmp"
	"context"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/internal/storage/parsecache"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/language"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/recordstore"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tables"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Rules returns the version of the rules by which the data are read, data.rules. It is 0 if the format has no versions.
func (s Spec) Rules() int {
	if h := s.hooks(); h.WithRules != nil {
		return cmp.Or(h.Rules, int(rules.Default))
	}
	return 0
}

// NeededRules returns the data.rules for a new job: the newest version that reads its files differently, and otherwise
// the default, which earlier releases know too. It reads the keys of a JSON table, and leaves its errors to Build.
func NeededRules(ctx context.Context, spec Spec, root string) int {
	table, _ := spec.Options.(*CSV)
	if series, ok := spec.Options.(*Series); ok {
		table = &series.CSV
	}
	if table == nil || spec.Local() != nil {
		return int(rules.Default)
	}

	ctx, end := parsecache.With(ctx)
	defer end()

	train, _, _ := spec.splits()
	return int(tables.NeededRules(ctx, table, spec.env(root), train))
}

// NeededByChats returns data.rules and data.length for a new job of format language that has its tokenizer. It reads each
// file at most once, and leaves its errors to Build.
//
// The rules become the newest if maxRules allows that, and earlier releases misread or refuse some record. The length is doubled,
// up to maxLength, until a sample of the training conversations keeps 99% of the answer tokens that maxLength keeps.
func NeededByChats(ctx context.Context, spec Spec, root string, maxRules, maxLength int) (version, length int) {
	o, ok := spec.Options.(*Language)
	if !ok || len(o.Tokenizers) == 0 {
		return spec.Rules(), 0
	}
	if maxRules <= spec.Rules() && maxLength <= o.Tokenizers[0].Length || spec.Local() != nil {
		return spec.Rules(), o.Tokenizers[0].Length
	}

	splits := spec.sets()
	splits[0].Fitted = true
	limit := language.Needs{Rules: maxRules, Length: maxLength}
	load := func() ([]shard.Tokenizer, error) { return spec.LoadTokenizers(root, nil) }
	kind := fmt.Sprint("needs", limit, o.Tokenizers[0].Length, o.Tokenizers[0].SHA256)
	needs, _ := remember(ctx, spec, root, kind, func() (*language.Needs, error) { // an error only keeps it from the cache
		needs, err := language.Needed(ctx, o, spec.env(root), splits, limit, load)
		return &needs, err
	})
	if needs == nil { // an upload is damaged
		return spec.Rules(), o.Tokenizers[0].Length
	}
	return needs.Rules, needs.Length
}

// TrainedBy returns s, the data of a model file's job, with the rules by which they were read in training.
// edition is that of the model's provenance, or 0 if it has none.
func (s Spec) TrainedBy(edition int) Spec {
	if h := s.hooks(); h.WithRules != nil {
		s.Options = h.WithRules(int(rules.Stored(rules.Version(h.Rules), edition)))
	}
	return s
}

// readKey names the note in a cache that the spec's rules give the records of m. The shards alone do not tell:
// durations in two units are the same after normalization, but a model knows only the unit of its fit.
func (s Spec) readKey(m *shard.Manifest) string {
	return datacache.Key("read", s.Rules(), recordstore.Names(m), m.Fit.Columns, m.Fit.Target)
}

// needsNote reports whether the rules decide more than the shards: the fit of columns.
func (s Spec) needsNote(m *shard.Manifest) bool {
	return s.Rules() != 0 && len(m.Fit.Columns)+len(m.Fit.Target) > 0
}

func (s Spec) noteRead(dir datacache.Dir, m *shard.Manifest) {
	if s.needsNote(m) {
		_ = dir.Put(s.readKey(m), true) // a failure only causes a cache miss
	}
}

// wasRead reports whether cached shards may stand for the data files.
func (s Spec) wasRead(dir datacache.Dir, m *shard.Manifest) bool {
	return !s.needsNote(m) || dir != "" && dir.Get(s.readKey(m), new(bool))
}
