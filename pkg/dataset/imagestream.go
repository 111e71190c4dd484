package dataset

import (
	"context"
	"errors"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// stream is each for the split of a manifest. It takes the pixels from the cache if that has the
// manifest's shards, and no broken image was left out of them.
func (o *Images) stream(ctx context.Context, e *env, s split, m *shard.Manifest, f func(*Record) error) error {
	set := openCached(ctx, e.decoding.dir(), m)
	if set == nil {
		return o.each(ctx, e, s, m, f)
	}
	defer set.Close() // opened for reading only
	var records []Record
	err := o.of(m.Fit).files(ctx, e, s, func(file imageFile) error {
		records = append(records, Record{Number: file.number, File: file.Name})
		return nil
	})
	if err != nil || int64(len(records)) != m.Records {
		return o.each(ctx, e, s, m, f)
	}
	return set.eachOf(ctx, records, f)
}

// eachOf calls f with the records of a set of images, which have the places in records.
func (s *Set) eachOf(ctx context.Context, records []Record, f func(*Record) error) error {
	cursor, planes := s.shards.NewCursor(), make([][]byte, len(s.m.Planes))
	for i, p := range s.m.Planes {
		planes[i] = make([]byte, p.Bytes())
	}
	for id, r := range records {
		t, at, err := cursor.Find(ctx, int64(id))
		for i := 0; err == nil && i < len(planes); i++ {
			planes[i], err = t.Columns[i].Record(planes[i], at)
		}
		if err = errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		r.planes = planes
		if err := f(&r); err != nil {
			return err
		}
	}
	return nil
}
