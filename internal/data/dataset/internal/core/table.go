package core

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/recordstore"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Table holds all encoded records of a split, together with the information that was collected while they were read.
type Table struct {
	*recordstore.Table
	Names       []string           // the file name of each record to predict, if every record is a file; otherwise nil
	FirstNumber int64              // the number of the first record in its file
	Naive       map[string]float64 // the metrics of the naive forecast, for shard.Manifest.Naive
	Series      []shard.Series     // the name and record count of each time series, for shard.Manifest.Series
	Warnings    []Warning          // the records' warnings, limited by a WarningLog
	// Kept is set if workers have written the shards of a split of images. The table then holds the classes, but not
	// the pixels.
	Kept *Kept
}

// Kept describes shards of images that are on the workers which decoded them.
type Kept struct {
	Shards       []shard.Shard
	Fingerprints []uint64            // the fingerprint of each image's pixels, in any order
	Moments      []imagefile.Moments // the sums of each channel, over all images
}

// TableOf builds a table from the records that the format's Reader.Each yields. The last argument is a callback for
// invalid records: it returns an error to stop, or nil to skip the record. If the callback is nil, the first invalid
// record is an error.
func TableOf(ctx context.Context, o Options, e *Env, s Split, m *shard.Manifest, bad func(*Record) error) (*Table, error) {
	var names []string
	var series []shard.Series
	var log WarningLog
	naive := naiveErrors{m: m}
	t, err := e.Fill(s.Files.Path, m, func(put func(planes ...[]byte) error) error {
		return o.Reader().Each(ctx, e, s, m, func(r *Record) error {
			switch {
			case r.Err != nil && bad != nil:
				return bad(r)
			// A table cannot store an error in place of a record, so skip a blank row with a warning.
			case r.Err != nil && s.Unlabelled && DataOf(r).Blank:
				log.Add(append(r.Warnings, Warning{Field: s.Path, File: r.Err.File, Line: r.Line, Message: "the row is empty, and is left out"})...)
				return nil
			case r.Err != nil:
				return r.Err
			}
			if s.Unlabelled && r.File != "" && r.Line == 0 {
				names = append(names, r.File)
			}
			log.Add(r.Warnings...)
			// For a time series, measure the naive forecasts and count the records of each series.
			if r.Forecast != nil && !s.Unlabelled {
				naive.add(r.Forecast)
				if n := len(series); n == 0 || series[n-1].Name != r.Forecast.Series {
					series = append(series, shard.Series{Name: r.Forecast.Series})
				}
				series[len(series)-1].Records++
			}
			return put(DataOf(r).Planes...)
		})
	})
	if err != nil {
		return nil, err
	}
	return &Table{Table: t, Names: names, Naive: naive.metrics(), Series: series, Warnings: log.Warnings()}, nil
}

// EachOf implements Reader.Each in terms of Reader.Load. It loads the whole split and then calls f for each record.
func EachOf(ctx context.Context, o Options, e *Env, s Split, m *shard.Manifest, f func(*Record) error) error {
	t, err := o.Reader().Load(ctx, e, s, m)
	if err != nil {
		return err
	}
	return errors.Join(t.each(ctx, f), t.Close())
}

// each calls f with the records, in order.
func (t *Table) each(ctx context.Context, f func(*Record) error) error {
	r := NewRecord(make([][]byte, len(t.Columns))...)
	scratch := make([][]byte, len(t.Columns))
	for i, p := range t.Columns {
		scratch[i] = make([]byte, max(int(p.Stride), p.Longest))
	}
	for n := range t.Records {
		if err := ctx.Err(); err != nil {
			return err
		}
		r.Number = t.FirstNumber + n
		for i := range t.Columns {
			var err error
			if DataOf(&r).Planes[i], err = t.Columns[i].Record(scratch[i], n); err != nil {
				return err
			}
		}
		if err := f(&r); err != nil {
			return err
		}
	}
	return nil
}

// EachStored calls f for each record in the stored shards of m. Record.Number is the record's position in the original
// data files.
//
// Records normally arrive in that original order too. The exception is preshuffled shards that have to be fetched.
// Their records arrive in stored order, so that only one shard has to be held at a time.
func EachStored(ctx context.Context, m *shard.Manifest, shards *recordstore.Shards, f func(*Record) error) error {
	cursor := shards.NewCursor()
	defer cursor.Release()
	r := NewRecord(make([][]byte, len(m.Planes))...)
	scratch := make([][]byte, len(m.Planes))
	for i, p := range m.Planes {
		scratch[i] = make([]byte, max(p.Bytes(), shard.IndexBytes))
	}
	local := cursor.Settled()
	for n, sh := range m.Shards {
		if !cursor.Settled() {
			// Release the previous shard, and prefetch the next one.
			cursor.Expect([]int{n}, []int{min(n+1, len(m.Shards)-1)})
		}
		for id := sh.First; id < sh.First+sh.Records; id++ {
			stored := id
			if local {
				stored = m.StoredIndex(id)
			}
			t, at, err := cursor.Find(ctx, stored)
			for i := 0; err == nil && i < len(scratch); i++ {
				DataOf(&r).Planes[i], err = t.Columns[i].Record(scratch[i], at)
			}
			r.Number = m.FileIndex(stored)
			err = cmp.Or(err, ctx.Err())
			if err != nil {
				return err
			}
			if err := f(&r); err != nil {
				return err
			}
		}
	}
	return nil
}

// SameInput returns an error unless the input that the manifest m describes has the given shape and vocabulary size. It
// detects a job whose options produce records that differ from those that the model was trained on.
func SameInput(m *shard.Manifest, dims []int, tokens int) error {
	if slices.Equal(m.Input.Shape, dims) && m.Input.Tokens == tokens {
		return nil
	}
	text := func(dims []int, tokens int) string {
		if tokens == 0 {
			return "numbers of shape " + wording.Shape(dims)
		}
		return fmt.Sprintf("%d tokens from a vocabulary of %d", shapes.Size(dims), tokens)
	}
	return fmt.Errorf("the model expects %s as input, but this job's data has %s; use the job file that the model was trained with",
		text(m.Input.Shape, m.Input.Tokens), text(dims, tokens))
}
