package model

import (
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
)

type (
	// Stream is a sequence of encoded records, as [Model.Explain] and other methods take it. Create one with
	// [Model.StreamFile] or [Model.StreamLabeled]. It opens its files only while it is read, so it needs no closing.
	Stream = dataset.Stream

	// Record is one encoded record of a [Stream]. [Model.PredictRecords] takes copies of records.
	Record = dataset.Record

	// Files specifies where labeled records are. Most formats need only the field Path.
	Files = dataset.Files

	// ImageFile is the content of an image file. As a record for [Model.Predict], it is decoded in the same way as the
	// training images.
	ImageFile = dataset.ImageFile
)

// StreamFile returns the records of a file that has the same format as the training data. The targets are not read,
// and the file may lack them.
func (m *Model) StreamFile(file string) (*Stream, error) {
	return dataset.StreamRecords(m.parts.Job.Data, file, m.parts.Data)
}

// StreamLabeled is like [Model.StreamFile], but also reads the targets, which [Model.Importances] and other measures
// of quality need.
func (m *Model) StreamLabeled(files Files) (*Stream, error) {
	return dataset.StreamLabelled(m.parts.Job.Data, files, m.parts.Data)
}
