package tablefile

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// This file discovers the keys in a JSON file, and merges the keys of all JSON files in a table.

func (f *file) jsonOptions(wanted []shard.Column) textfile.JSONOptions {
	o := f.Options
	return textfile.JSONOptions{
		List:    strings.TrimPrefix(f.Source.Field, "data."),
		Columns: columnNames(wanted),
		Single:  o.readsMembers() && o.Unlabeled,
		Keyed:   o.readsMembers(),
		Header:  o.Header,
		Limited: f.isTraining && o.Rules.KeysOfWholeTable(),
	}
}

// documentSettings returns the options that affect how the JSON file is divided into records, for use in cache keys.
// They do not include the layout that was detected for the schema.
func (f *file) documentSettings(o textfile.JSONOptions) []any {
	settings := []any{"json", f.encodingSettings(), o.List, o.Keyed, o.Header}
	if o.Single {
		settings = append(settings, o.Columns)
	}
	return settings
}

func (f *file) parseJSON(o textfile.JSONOptions) (*textfile.JSONRows, error) {
	return textfile.NewJSONRows(func() (_ io.Reader, err error) {
		f.text, err = f.openText()
		return f.text, err
	}, o)
}

// jsonSchema returns the schema of the JSON file. If the schema is not cached, it has to parse the file, and then also
// returns the rows so that they need not be parsed again.
func (f *file) jsonSchema(o textfile.JSONOptions) (*textfile.Schema, *textfile.JSONRows, error) {
	key := f.documentSettings(o)
	keyOfLayout := []any{key, o.Columns}
	if schema := new(textfile.Schema); f.readFact(schema, key) || f.readFact(schema, keyOfLayout) {
		return schema, nil, nil
	}

	rows, err := f.parseJSON(o)
	if err != nil {
		return nil, nil, err
	}

	schema := rows.Schema()
	if schema.Layout != "" {
		key = keyOfLayout
	}
	f.keepFact(schema, key)
	return schema, rows, nil
}

// schemaOf opens one file of the table, stores its state in the first argument, and returns its JSON schema. It returns
// nil if the file is not JSON or cannot be read, leaving the error to the pass that reads the rows. The only error that
// it returns is textfile.ErrTooWide.
func (f *files) schemaOf(into *file, part inventory.TableFile) (*textfile.Schema, error) {
	if f.ctx.Err() != nil || f.openSource(into, part, new([]Note)) != nil {
		return nil, nil
	}
	if head, err := into.peek(); err != nil || !into.isJSON(head) {
		return nil, nil
	}

	schema, _, err := into.jsonSchema(into.jsonOptions(f.given))
	switch {
	case err == nil:
		return schema, nil
	case errors.Is(err, textfile.ErrTooWide):
		return nil, into.jsonError(err)
	}
	return nil, nil
}

// mergedKeys returns the union of the keys in all JSON files of the table. The first call reads the files, and later
// calls reuse the result.
func (f *files) mergedKeys() (*textfile.Key, error) {
	if f.merged != nil {
		return f.merged, nil
	}

	var current file
	defer current.Close()
	merged := new(textfile.Key)
	for _, part := range f.list {
		schema, err := f.schemaOf(&current, part)
		if err != nil {
			return nil, err
		}
		if schema != nil {
			merged.Merge(&schema.Root)
		}
	}

	merged.FindMaps(f.options.Rules)
	f.merged = merged
	return merged, f.ctx.Err()
}

// tableKeys returns the union of the keys in all JSON files of the table. If this file shares no key with the others,
// it returns the file's own keys instead, because such a file is a different table rather than a part with missing
// values.
func (f *file) tableKeys(own *textfile.Key) (*textfile.Key, error) {
	if f.mergedKeys == nil {
		return own, nil
	}

	merged, err := f.mergedKeys()
	if err != nil || !merged.Shares(own) {
		return own, err
	}
	return merged, nil
}

// NeededRules returns the version of the parsing rules that a new job needs for a training table. That is the default
// version, except for a JSON table that the newest rules treat differently: it has optional keys, has a layout that
// release 0.7 cannot read, gets different columns, or is rejected as too wide.
func NeededRules(ctx context.Context, dir datafile.Dir, s File, o Options, wanted []shard.Column) rules.Version {
	list, _, err := List(ctx, dir, s, &o)
	if err != nil || list[0].IsText {
		return rules.Default // Ignore the error here, because it is reported when the table is read.
	}

	needsNewest := false
	columns := func(v rules.Version) ([]string, error) {
		o.Rules = v
		f := &files{File: s, list: list, options: &o, given: wanted, dir: dir, ctx: ctx}
		var first file
		defer first.Close()

		schema, err := f.schemaOf(&first, list[0])
		if schema == nil {
			return nil, err
		}

		table, err := first.tableKeys(&schema.Root)
		if err != nil {
			return nil, err
		}
		needsNewest = table.HasOptionalKeys() || schema.IsKeyedOrSplit()
		return first.jsonColumns(&schema.Root, wanted)
	}

	newest, err := columns(rules.NewestOfTables)
	if needsNewest || errors.Is(err, textfile.ErrTooWide) {
		return rules.NewestOfTables
	}
	if newest == nil {
		return rules.Default
	}

	if usual, err := columns(rules.Default); err != nil || slices.Equal(usual, newest) {
		return rules.Default
	}
	return rules.NewestOfTables
}
