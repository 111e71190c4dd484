package dataset

import (
	"context"

	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/store"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// streamImages is each for the split of a manifest. It takes the pixels from the cache if that has the
// manifest's shards, and no broken image was left out of them.
func streamImages(o *Images, ctx context.Context, e *env, s split, m *shard.Manifest, f func(*Record) error) error {
	shards := store.Cached(ctx, e.Parsed, m)
	if shards == nil {
		return o.each(ctx, e, s, m, f)
	}
	defer shards.Close() // opened for reading only
	var records []Record
	err := fittedImages(o, m.Fit).files(ctx, e, s, func(file imageFile) error {
		records = append(records, Record{Number: file.number, File: file.Name})
		return nil
	})
	if err != nil || int64(len(records)) != m.Records {
		return o.each(ctx, e, s, m, f)
	}
	return eachStored(ctx, m, shards, func(r *Record) error {
		place := records[r.Number]
		r.Number, r.File = place.Number, place.File
		return f(r)
	})
}
