package images

import (
	"context"

	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/recordstore"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// stream is Reader.Each for the split of a manifest. It takes the pixels from the cache if that has the
// manifest's shards, and no broken image was left out of them.
func (o *Images) stream(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest, f func(*core.Record) error) error {
	if len(s.Keep) > 0 {
		return o.each(ctx, e, s, m, f)
	}
	shards := recordstore.Cached(ctx, e.Parsed, m)
	if shards == nil {
		return o.each(ctx, e, s, m, f)
	}
	defer shards.Close() // opened for reading only
	var records []core.Record
	err := Fitted(o, m.Fit).files(ctx, e, s, func(file File) error {
		records = append(records, core.Record{Number: file.number, File: file.place()})
		return nil
	})
	if err != nil || int64(len(records)) != m.Records {
		return o.each(ctx, e, s, m, f)
	}
	return core.EachStored(ctx, m, shards, func(r *core.Record) error {
		place := records[r.Number]
		r.Number, r.File = place.Number, place.File
		return f(r)
	})
}
