package images

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/recordstore"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// stream implements core.Hooks.Stream. It avoids decoding by taking the pixels from the cached shards of m. It falls
// back to decoding the files if the cache lacks the shards, if broken images were skipped when the shards were written,
// or if the caller asks to keep columns.
func (o *Images) stream(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest, f func(*core.Record) error) error {
	if len(s.Keep) > 0 {
		return o.each(ctx, e, s, m, f)
	}
	var records []core.Record
	err := Fitted(o, m.Fit).files(ctx, e, s, func(file File) error {
		records = append(records, core.Record{Number: file.number, File: file.place()})
		return nil
	})
	if err != nil || int64(len(records)) != m.Records {
		return o.each(ctx, e, s, m, f)
	}
	if s.LocationsOnly {
		for i := 0; i < len(records) && err == nil; i++ {
			err = f(&records[i])
		}
		return err
	}

	shards := recordstore.Cached(ctx, e.Parsed, m)
	if shards == nil {
		return o.each(ctx, e, s, m, f)
	}
	defer shards.Close() // Ignore the error: the shards were only read.
	return core.EachStored(ctx, m, shards, func(r *core.Record) error {
		place := records[r.Number]
		r.Number, r.File = place.Number, place.File
		return f(r)
	})
}
