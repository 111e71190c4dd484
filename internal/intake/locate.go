package intake

import (
	"context"
	"encoding/json"
	"errors"
	"io"

	"github.com/lockstep-ml/lockstep/internal/base/child"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Examined holds the error analysis that a worker computed for a trained model from encoded shards, together with the
// job that trained the model.
type Examined struct {
	// Examination is a model.Examination as JSON. Its worst predictions are identified by their record number within
	// the split.
	Examination []byte
	// Spec is the canonical text of the job, and Manifest is the encoded manifest of the examined split.
	Spec, Manifest []byte
	Root           string
	Files          Files
	// Cache is the data cache directory, and Threads is the number of decoding threads.
	Cache   string
	Threads int
}

// Locate completes a model's error analysis from the original data files. For each of the worst predictions it adds the
// file, the line and the row's field values. The worker that computed the analysis saw only encoded records, which lack
// this information.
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
			err = locate(ctx, records, &found)
		}
		if err != nil {
			return nil, err
		}
		found.Shorten()
		return json.Marshal(found)
	}}
}

// stream opens the original data files of the dataset split on which the error analysis was computed. For a table, the
// records keep the raw values of the columns that the model reads.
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
	if err != nil {
		return nil, err
	}
	records.LocationsOnly = true
	if m.Format == "csv" || m.Format == "series" {
		for _, c := range m.Fit.Columns {
			records.Keep = append(records.Keep, c.Name)
		}
	}
	return records, nil
}

// locate reads the records, and fills in the file, line and field values for each case of an examination. It stops
// reading once it has found them all.
func locate(ctx context.Context, records *dataset.Stream, found *model.Examination) error {
	wanted := map[int64][]*model.Case{}
	for c := range found.Cases() {
		wanted[c.Record] = append(wanted[c.Record], c)
	}
	number := int64(-1)
	err := records.Each(ctx, func(r *dataset.Record) error {
		// Do not count a broken image. It was dropped when the data were encoded, so it has no record number.
		if r.Err != nil {
			return nil
		}
		number++
		for _, c := range wanted[number] {
			describe(c, r, records.Keep)
		}
		delete(wanted, number)
		if len(wanted) == 0 {
			return io.EOF
		}
		return nil
	})
	switch {
	case len(wanted) == 0:
		return nil
	case err == nil:
		return errors.New("cannot look up the records, because the data files have become shorter since the job was submitted")
	}
	return err
}

func describe(c *model.Case, r *dataset.Record, columns []string) {
	c.Record, c.Line, c.File = r.Number, r.Line, r.File
	for i, value := range r.Kept {
		c.Fields = append(c.Fields, model.Field{Name: columns[i], Value: value})
	}
}
