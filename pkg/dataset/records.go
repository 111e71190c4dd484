package dataset

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// newRecordsPath stands for the field of the job in errors about new records.
const newRecordsPath = "records"

// OpenRecords makes new records readable, to apply a model to them. Their file has the
// format of spec, and they are encoded as the records that the input and the fit of fitted
// describe. Targets need not be in the file and are not read. The path is relative to the
// working directory. The Set must be closed.
func OpenRecords(ctx context.Context, spec Spec, file string, fitted *shard.Manifest) (*Set, error) {
	return openNew(ctx, spec, unlabelled(spec, file), fitted)
}

// OpenLabelled makes new records and their targets readable, to evaluate a model on them.
// It is otherwise like OpenRecords.
func OpenLabelled(ctx context.Context, spec Spec, files Files, fitted *shard.Manifest) (*Set, error) {
	return openNew(ctx, spec, split{path: newRecordsPath, files: files, part: part{skip: files.Skip, take: files.Take}}, fitted)
}

func openNew(ctx context.Context, spec Spec, s split, fitted *shard.Manifest) (*Set, error) {
	m, err := newRecords(spec, fitted, !s.unlabelled)
	if err != nil {
		return nil, err
	}
	if !s.unlabelled {
		s.seen = &Part{File: s.files.main()}
	}
	t, err := spec.Options.load(ctx, &env{limit: memoryLimit}, s, m)
	if err != nil {
		return nil, err
	}
	if t.records == 0 {
		err = &Error{Path: s.path, File: s.files.main(), Msg: "has no records"}
	} else if err = seal(ctx, s, t, m); err == nil {
		err = checkManifest(spec, m)
	}
	if err != nil {
		return nil, errors.Join(err, t.Close())
	}
	return &Set{m: m, t: t, checked: newChecks(m), seen: s.seen}, nil
}

// newRecords returns the manifest, without records, of new ones that are encoded as those
// of fitted.
func newRecords(spec Spec, fitted *shard.Manifest, labelled bool) (*shard.Manifest, error) {
	if spec.Options == nil {
		return nil, &Error{Path: "data.format", Msg: "the spec has no format"}
	}
	planes, err := spec.Options.planes(fitted, labelled)
	if err != nil {
		return nil, err
	}
	m := &shard.Manifest{Version: shard.Version, Format: spec.Format, Split: shard.Test, Planes: planes, Input: fitted.Input, Fit: fitted.Fit}
	return m, checkPlanes(m)
}

// unlabelled returns the split of the new records in a file.
func unlabelled(spec Spec, file string) split {
	s := split{path: newRecordsPath, unlabelled: true, files: Files{Path: file}}
	if spec.Format == idxFormat().Name {
		s.files = Files{Images: file}
	}
	return s
}

// sameInput compares the input of a manifest with what the options make of a record.
func sameInput(m *shard.Manifest, dims []int, tokens int) error {
	if slices.Equal(m.Input.Shape, dims) && m.Input.Tokens == tokens {
		return nil
	}
	text := func(dims []int, tokens int) string {
		if tokens == 0 {
			return "numbers of shape " + shape(dims)
		}
		return fmt.Sprintf("%d tokens of %d", product(dims), tokens)
	}
	return fmt.Errorf("the model was trained on records of %s, but the job makes %s of one; use the job that it was trained by",
		text(m.Input.Shape, m.Input.Tokens), text(dims, tokens))
}
