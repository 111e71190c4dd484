package dataset

import (
	"cmp"
	"context"
	"encoding/binary"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/offload"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func (o *Images) each(ctx context.Context, e *env, s split, m *shard.Manifest, f func(*Record) error) error {
	p := &imagePass{ctx: ctx, o: fittedImages(o, m.Fit), s: s, m: m, f: f, decoded: e.decoded, queue: offload.NewQueue(ctx, e.threads)}
	defer p.queue.Close()
	p.decoded.begin()
	err := p.o.files(ctx, e, s, p.add)
	return cmp.Or(p.queue.Flush(), err) // the queued images precede an error of the walk
}

// imagePass reads the files of a split, has a queue decode them, and passes them to f in their order.
type imagePass struct {
	ctx       context.Context
	o         *Images
	s         split
	m         *shard.Manifest
	f         func(*Record) error
	decoded   *decodedImages
	queue     *offload.Queue
	delivered int64
}

// add queues an image. It reads the file, unless an earlier preparation has decoded it.
func (p *imagePass) add(file imageFile) error {
	reasons := len(p.skipped())
	class := slices.Index(p.m.Fit.Classes, file.class)
	refuse := func(err *Error) error {
		return p.queue.Add(func([]offload.Result) error {
			return p.deliver(&Record{Number: file.number, File: file.Name, Err: err}, "reading", reasons)
		})
	}
	if class < 0 && !p.s.unlabelled {
		return refuse(file.bad(p.s, nil, "class %q is not in the training set%s", file.class, suggest.DidYouMean(file.class, p.m.Fit.Classes)))
	}
	id := imageID{Path: p.s.files.Path, Under: p.s.files.Under, Number: file.number}
	if p.decoded.has(id) {
		return p.queue.Add(func([]offload.Result) error {
			result, err := p.decoded.read(p.ctx, id)
			if err != nil {
				return err
			}
			return p.deliver(p.record(file, id, class, result), "copying", reasons)
		})
	}
	data, err := file.read()
	if err != nil {
		return refuse(file.bad(p.s, err, "%v", err))
	}
	return p.queue.Add(func(results []offload.Result) error {
		return p.deliver(p.record(file, id, class, results[0]), "decoding", reasons)
	}, offload.Item{Image: &offload.Image{File: data, Rules: imageRules(p.o), Resize: imageEncoder(p.o)}})
}

// record returns the record of a decoded image, and notes the image in the summary.
func (p *imagePass) record(file imageFile, id imageID, class int, result offload.Result) *Record {
	r := &Record{Number: file.number, File: file.Name}
	if result.Broken != "" {
		r.Err = file.bad(p.s, errBroken, "%s", result.Broken)
		return r
	}
	addImage(p.s.seen, &result.Original)
	p.decoded.note(id, result.Original)
	dataOf(r).planes = [][]byte{result.Pixels, binary.LittleEndian.AppendUint16(nil, uint16(max(class, 0)))}[:len(p.m.Planes)]
	return r
}

// deliver passes a record to f. reasons is how many reasons to skip files were known when it was read.
func (p *imagePass) deliver(r *Record, doing string, reasons int) error {
	p.delivered++
	progress.Report(p.ctx, doing+" the images of "+p.s.files.Path, p.delivered, p.s.images)
	known := len(p.skipped())
	err := p.f(r)
	if all := p.skipped(); len(all) > known { // keeps reasons in the order of their files, although the walk is ahead
		copy(all[reasons:], slices.Concat(all[known:], all[reasons:known]))
	}
	return err
}

// skipped returns the summary's reasons to skip files so far.
func (p *imagePass) skipped() []Skipped {
	if p.s.seen == nil {
		return nil
	}
	return p.s.seen.Skipped
}
