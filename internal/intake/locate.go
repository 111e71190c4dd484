package intake

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/child"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Examined is a model's examination that a worker made from shards, with the job that it is of.
type Examined struct {
	// Examination is a model.Examination as JSON. Its worst predictions number the records of the split.
	Examination []byte
	// Spec is the canonical job, and Manifest that of the examined split.
	Spec, Manifest []byte
	Root           string
	Files          Files
	// Cache and Threads are the dataset.Decoding.
	Cache   string
	Threads int
}

// maxField bounds the bytes of a field that is shown.
const maxField = 2000

// Locate returns the examination with the places of its worst predictions in the data files, and the
// fields of their rows. Shards have neither.
func (in *Intake) Locate(ctx context.Context, e Examined) ([]byte, error) {
	return locateTask(in.reader).Call(ctx, in.long, e)
}

func locateTask(reader job.Reader) child.Task[Examined, []byte] {
	return child.Task[Examined, []byte]{Name: "locate", Do: func(ctx context.Context, e Examined) ([]byte, error) {
		var found model.Examination
		if err := json.Unmarshal(e.Examination, &found); err != nil {
			return nil, err
		}
		records, err := e.stream(reader)
		if err == nil {
			err = locate(ctx, records, found.Worst)
		}
		if err != nil {
			return nil, err
		}
		return json.Marshal(found)
	}}
}

// stream returns the examined records from the data files, with the columns that the model reads.
func (e Examined) stream(reader job.Reader) (_ *dataset.Stream, err error) {
	reader.Decoding = dataset.Decoding{Cache: e.Cache, Threads: e.Threads}
	if reader.Scope, err = e.Files.scope(e.Cache); err != nil {
		return nil, err
	}
	spec, err := reader.Decode("job", e.Spec, nil)
	if err != nil {
		return nil, err
	}
	m, err := shard.Decode(e.Manifest)
	if err == nil {
		m.Fit.Tokenizers, err = spec.Data.LoadTokenizers(e.Root, m.Fit.Tokenizers)
	}
	if err != nil {
		return nil, err
	}
	records, err := dataset.StreamSplit(spec.Data, e.Root, m)
	if err == nil && (m.Format == "csv" || m.Format == "series") {
		for _, c := range m.Fit.Columns {
			records.Keep = append(records.Keep, c.Name)
		}
	}
	return records, err
}

// locate completes the cases, and reads no further than the last.
func locate(ctx context.Context, records *dataset.Stream, cases []model.Case) error {
	wanted := map[int64]*model.Case{}
	for i := range cases {
		wanted[cases[i].Record] = &cases[i]
	}
	number := int64(-1)
	err := records.Each(ctx, func(r *dataset.Record) error {
		if r.Err != nil { // a broken image, which the shards leave out
			return nil
		}
		if number++; wanted[number] != nil {
			describe(wanted[number], r, records.Keep)
			delete(wanted, number)
		}
		if len(wanted) == 0 {
			return io.EOF
		}
		return nil
	})
	switch {
	case len(wanted) == 0:
		return nil
	case err == nil:
		return errors.New("the data files have fewer records than when the job was submitted")
	}
	return err
}

func describe(c *model.Case, r *dataset.Record, columns []string) {
	c.Record, c.Line, c.File = r.Number, r.Line, r.File
	for i, value := range r.Kept {
		if len(value) > maxField {
			value = strings.ToValidUTF8(value[:maxField], "") + "…"
		}
		c.Fields = append(c.Fields, model.Field{Name: columns[i], Value: value})
	}
}
