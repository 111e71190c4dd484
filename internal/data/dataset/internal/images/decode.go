package images

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/imagecache"
	"github.com/lockstep-ml/lockstep/internal/data/offload"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func (o *Images) each(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest, f func(*core.Record) error) error {
	ctx = WithListings(ctx)
	p := &imagePass{ctx: ctx, o: Fitted(o, m.Fit), s: s, m: m, f: f, decoded: e.Decoded, queue: offload.NewQueue(ctx, e.Threads)}
	defer p.queue.Close()
	p.decoded.Begin()
	p.classes = classIndexes(m)

	if len(s.Keep) > 0 {
		p.warnings = append(p.warnings, core.Warning{Field: s.Path, File: s.Files.Path,
			Message: fmt.Sprintf("the data is read as images, not as a table, so column %q cannot be copied to the output and stays empty; join the predictions by their file or row number", s.Keep[0])})
	}
	// Records for prediction have no summary, so attach the split's warnings to the first record.
	if s.Path == datafile.NewRecords {
		l, err := list(ctx, e, s)
		if err != nil {
			return err
		}
		for _, message := range l.warnings(s.Path, !s.Unlabelled) {
			p.warnings = append(p.warnings, core.Warning{Field: s.Path, File: s.Files.Path, Message: message})
		}
	}

	// Count the images first, so that the progress reports have a total.
	if s.Images == 0 && s.Seen != nil {
		_ = p.o.files(ctx, e, s, func(File) error { // Ignore the error: the next pass reports it.
			p.s.Images++
			return nil
		})
	}
	err := p.o.files(ctx, e, s, p.add)
	// Prefer the queue's error, because the queued images come before the point where the walk failed.
	return cmp.Or(p.queue.Flush(), err)
}

// classIndexes returns the label of each class name.
func classIndexes(m *shard.Manifest) map[string]int {
	labels := map[string]int{}
	for i, name := range slices.Backward(m.Fit.Classes) {
		labels[name] = i
	}
	return labels
}

// imagePass is one pass over the images of a split. It reads the files, decodes them in parallel through a queue, and
// passes the records to f in their original order.
type imagePass struct {
	ctx       context.Context
	o         *Images
	s         core.Split
	m         *shard.Manifest
	f         func(*core.Record) error
	decoded   *imagecache.Images
	queue     *offload.Queue
	classes   map[string]int
	delivered int64
	warnings  []core.Warning // warnings about the whole split, which are attached to its first valid record
}

// add queues an image for decoding. If the image cache already has the decoded pixels, it does not read the file.
func (p *imagePass) add(file File) error {
	reasons := len(p.skipped())
	class, known := p.classes[file.class]
	// Errors go through the queue too, so that they are delivered in order with the other records.
	refuse := func(err *core.Error) error {
		return p.queue.Add(func([]offload.Result) error {
			return p.deliver(&core.Record{Number: file.number, File: file.place(), Err: err}, "reading", reasons)
		})
	}
	if !known && !p.s.Unlabelled {
		if _, ok := p.classes[file.label]; ok {
			return refuse(file.bad(p.s, nil, "class %q is not in the training set; %s", file.class, foldersWin))
		}
		if slices.ContainsFunc(p.m.Fit.Classes, func(class string) bool { return unicode15.NFC.String(class) == unicode15.NFC.String(file.class) }) {
			return refuse(file.bad(p.s, nil, "class %q is in the training set, but with a different Unicode normalization; use %s", file.class, remedy.SetInEdition("data.decoder", NewestDecoder, 12)))
		}
		return refuse(file.bad(p.s, nil, "class %q is not in the training set%s", file.class, suggest.DidYouMean(file.class, p.m.Fit.Classes)))
	}
	id := imagecache.ID{Path: p.s.Files.Path, Under: p.s.Files.Under, Number: file.number}
	if p.decoded.Has(id) {
		return p.queue.Add(func([]offload.Result) error {
			result, err := p.decoded.Read(p.ctx, id)
			if err != nil {
				return err
			}
			return p.deliver(p.record(file, id, class, result), "copying", reasons)
		})
	}
	data, err := file.Read()
	if err != nil {
		return refuse(file.bad(p.s, err, "%v", err))
	}
	return p.queue.Add(func(results []offload.Result) error {
		return p.deliver(p.record(file, id, class, results[0]), "decoding", reasons)
	}, offload.Item{Image: &offload.Image{File: data, Rules: Rules(p.o), Resize: Encoder(p.o)}})
}

// record builds the record for a decoded image, and adds the image to the split's summary and to the image cache.
func (p *imagePass) record(file File, id imagecache.ID, class int, result offload.Result) *core.Record {
	r := &core.Record{Number: file.number, File: file.place()}
	if result.Broken != "" {
		r.Err = file.bad(p.s, errBroken, "%s", result.Broken)
		return r
	}
	r.Warnings, p.warnings = p.warnings, nil
	if message := p.depthWarning(result); message != "" {
		r.Warnings = append(r.Warnings, core.Warning{Field: p.s.Path, File: r.File, Message: message})
	}
	addImage(p.s.Seen, &result.Original)
	p.decoded.Note(id, result.Original)
	core.DataOf(r).Planes = [][]byte{result.Pixels, binary.LittleEndian.AppendUint16(nil, uint16(class))}[:len(p.m.Planes)]
	return r
}

// depthWarning returns a warning if a 16-bit image that is read for prediction loses its contrast at the model's bit
// depth. Otherwise it returns "".
func (p *imagePass) depthWarning(result offload.Result) string {
	const blackBits = 2 // An image counts as black if it uses at most this many of a record's 8 bits.
	switch bits, depth := result.Original.Bits, cmp.Or(p.o.BitDepth, 16); {
	case bits == 0 || !p.s.Unlabelled:
	case p.o.BlackLevel > 0 && (bits > depth || slices.Max(result.Pixels) < 1<<blackBits):
		return fmt.Sprintf("the image has pixel values outside the range that the model reads, %d to %d; lower ones become black, and higher ones white", p.o.BlackLevel, p.o.BlackLevel+1<<depth-1)
	case bits > depth:
		return fmt.Sprintf("the image uses %d bits per pixel, but the model reads %d; higher values become white", bits, depth)
	// The measured bit depth is never less than 8, so check the pixels too in order to catch darker images.
	case bits < depth && (bits-(depth-8) <= blackBits || slices.Max(result.Pixels) < 1<<blackBits):
		return fmt.Sprintf("the image uses at most %d bits per pixel, but the model reads %d, so the image becomes black; scale it like the training images", bits, depth)
	}
	return ""
}

// deliver passes a record to the callback p.f, and keeps the summary's list of reasons for skipping files in file
// order. The last argument is the length that this list had when the record's file was read.
func (p *imagePass) deliver(r *core.Record, doing string, reasons int) error {
	p.delivered++
	progress.Report(p.ctx, doing+" the images of "+p.s.Files.Path, p.delivered, p.s.Images)
	known := len(p.skipped())
	err := p.f(r)
	// If the callback has added a reason for skipping this file, restore the file order of the list. The walk over the
	// files is ahead of the decoder, so later files may already have added their reasons.
	if all := p.skipped(); len(all) > known {
		copy(all[reasons:], slices.Concat(all[known:], all[reasons:known]))
	}
	return err
}

// skipped returns the counts of skipped files in the split's summary so far, or nil if there is no summary.
func (p *imagePass) skipped() []core.Skipped {
	if p.s.Seen == nil {
		return nil
	}
	return p.s.Seen.Skipped
}
