package dataset

import (
	"cmp"
	"context"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/language"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/recordstore"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tables"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/internal/storage/parsecache"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Rules returns the version of the parsing rules for the data, which the job sets with data.rules. It returns 0 if the
// format's rules are not versioned.
func (s Spec) Rules() int {
	if h := s.hooks(); h.WithRules != nil {
		return cmp.Or(h.Rules, int(rules.Default))
	}
	return 0
}

// NeededRules chooses data.rules, the version of the parsing rules, for a new job. It returns the newest version that
// changes how the job's files are read. If no version does, it returns the default version, which older releases
// support too.
//
// It reads only the keys of a JSON table. Errors are ignored here, because Build reports them later.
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

// NeededByChats chooses data.rules and data.length for a new job of format language whose tokenizer is already set. It
// reads each file at most once. Errors are ignored here, because Build reports them later.
//
// It selects newer parsing rules, up to maxRules, only if older releases would misread or reject the data. It
// doubles the length, up to maxLength, until a sample of the training conversations keeps 99% of the answer tokens that
// it would keep with maxLength.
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
	// Ignore the error. It only prevents the result from being cached.
	needs, _ := remember(ctx, spec, root, kind, func() (*language.Needs, error) {
		needs, err := language.Needed(ctx, o, spec.env(root), splits, limit, load)
		return &needs, err
	})
	if needs == nil { // There is no result at all if an uploaded file is damaged. Keep the current settings in that case.
		return spec.Rules(), o.Tokenizers[0].Length
	}
	return needs.Rules, needs.Length
}

// TrainedBy returns s with the version of the parsing rules that was used in training. s is the data section of the job
// that is stored in a model file. edition is the numerics version that the model's provenance records, or 0 if it
// records none.
func (s Spec) TrainedBy(edition int) Spec {
	if h := s.hooks(); h.WithRules != nil {
		s.Options = h.WithRules(int(rules.Stored(rules.Version(h.Rules), edition)))
	}
	return s
}

// readKey returns the key of a marker in the cache. The marker confirms that reading the data files with the spec's
// parsing rules produces both the records and the fitted preprocessing of the manifest m.
//
// Matching shards alone do not prove that. For example, durations that are read in two different units are identical
// after normalization, but a model can only use the unit that it was fitted with.
func (s Spec) readKey(m *shard.Manifest) string {
	return datacache.Key("read", s.Rules(), recordstore.Names(m), m.Fit.Columns, m.Fit.Target)
}

// needsNote reports whether the cached shards of the manifest m may be used only if the cache also has a marker (see
// readKey) that the spec's parsing rules produce them. The marker is needed if the parsing rules are versioned and m
// has fitted columns, which the rules can affect.
func (s Spec) needsNote(m *shard.Manifest) bool {
	return s.Rules() != 0 && len(m.Fit.Columns)+len(m.Fit.Target) > 0
}

func (s Spec) noteRead(dir datacache.Dir, m *shard.Manifest) {
	if s.needsNote(m) {
		_ = dir.Put(s.readKey(m), true) // Ignore the error: a failed write only causes a cache miss later.
	}
}

// wasRead reports whether shards in the cache dir may be used instead of reading the data files with the spec's parsing
// rules.
func (s Spec) wasRead(dir datacache.Dir, m *shard.Manifest) bool {
	return !s.needsNote(m) || dir != "" && dir.Get(s.readKey(m), new(bool))
}
