package images

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/recordstore"
	"github.com/lockstep-ml/lockstep/internal/data/offload"
	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// In a cluster, the workers that decode the images also write and keep the shards (see offload.Keep). The leader must
// then know which images form a shard before it has decoded any. That follows from the number of records, so it is
// known unless broken images may be left out.

const (
	// maxFileRatio is the most that the files may be larger than their pixels, on average. Beyond it, keeping the pixels
	// off the leader's link saves little, while decoding a lost shard again takes long.
	maxFileRatio = 4
	// sizeSamples is the number of images from which the average size of the files is estimated.
	sizeSamples = 64
	// classBytes is the stored size of a class label.
	classBytes = 2
)

// sources holds the image files of a split, in their original order.
type sources struct {
	o       *Images
	files   []File
	classes []byte          // the class label of each file, as a shard stores it
	spool   *datacache.Temp // holds copies of the images in archives, which cannot be read in a random order; may be nil

	closeFolder func()
}

// sourcesOf lists the images of a split. The caller must close the result.
func (o *Images) sourcesOf(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest) (*sources, error) {
	lasting, done := holdFolder(e, s)
	all, classes := &sources{o: o, closeFolder: done}, classIndexes(m)
	return all, o.files(ctx, e, s, func(f File) error {
		class, known := classes[f.class]
		if !known {
			return offload.ErrUnreadable
		}
		all.files = append(all.files, lasting(f))
		all.classes = binary.LittleEndian.AppendUint16(all.classes, uint16(class))
		return nil
	})
}

// unpack copies the wanted images from the split's archives or Parquet files to a temporary file, so that they can be
// read in any order. It does nothing for loose files. It gives up early if the files are far beyond maxFileRatio.
func (all *sources) unpack(ctx context.Context, e *core.Env, s core.Split, wanted func(i int) bool) (err error) {
	if len(all.files) == 0 || all.files[0].content == nil {
		return nil
	}
	if all.spool, err = e.Parsed.Scratch(); err != nil {
		return err
	}

	i, size := -1, int64(0)
	return all.o.files(ctx, e, s, func(f File) error {
		i++
		if i >= len(all.files) || !wanted(i) {
			return nil
		}
		progress.Report(ctx, "unpacking the images of "+s.Files.Path, int64(i), int64(len(all.files)))
		content, err := f.Read()
		offset, length := size, len(content)
		size += int64(length)
		if err != nil || size > recordstore.MemoryLimit+int64(i+1)*maxFileRatio*PixelBytes(all.o) {
			return errors.Join(offload.ErrUnreadable, err)
		}
		all.files[i].content = func() ([]byte, error) {
			content := make([]byte, length)
			_, err := all.spool.ReadAt(content, offset)
			return content, err
		}
		_, err = all.spool.Write(content)
		return err
	})
}

func (all *sources) close() {
	all.closeFolder()
	if all.spool != nil {
		all.spool.Discard()
	}
}

// areLarge reports whether a sample of the files exceeds maxFileRatio.
func (all *sources) areLarge() bool {
	var size int64
	for i := range sizeSamples {
		content, _ := all.files[i*len(all.files)/sizeSamples].Read() // Ignore the error: it is reported when the image is decoded.
		size += int64(len(content))
	}
	return size > sizeSamples*maxFileRatio*PixelBytes(all.o)
}

// shard describes how to write one shard of m.
func (all *sources) shard(ctx context.Context, m *shard.Manifest, s shard.Shard) *offload.Shard {
	var classes []byte
	for i := range s.Records {
		classes = append(classes, all.classes[classBytes*m.FileIndex(s.First+i):][:classBytes]...)
	}
	read := func(i int) (*offload.Image, error) {
		progress.Advance(ctx)
		content, err := all.files[m.FileIndex(s.First+int64(i))].Read()
		return &offload.Image{File: content, Rules: Rules(all.o), Resize: Encoder(all.o)}, err
	}
	return &offload.Shard{Images: int(s.Records), Read: read, End: classes, Bytes: s.Records * m.RecordBytes()}
}

// keptTable makes workers decode the images of a split and keep the shards. It returns nil if that is impossible or not
// worthwhile. It also returns nil if an image cannot be read, which decodeTable then finds again and describes.
func (o *Images) keptTable(ctx context.Context, e *core.Env, s core.Split, fitted *shard.Manifest) (*core.Table, error) {
	if e.Preshuffles == nil || o.Broken > 0 || !offload.CanKeep(ctx, e.Threads) {
		return nil, nil
	}
	all, err := o.sourcesOf(ctx, e, s, fitted)
	defer all.close()
	m := &shard.Manifest{Records: int64(len(all.files)), Planes: fitted.Planes}
	if err != nil || m.Records*m.RecordBytes() < offload.MinKeptBytes {
		return nil, nil
	}
	if all.unpack(ctx, e, s, func(int) bool { return true }) != nil || all.areLarge() {
		return nil, nil
	}

	m.Shards, m.Preshuffled = shard.Cut(m.Records, m.RecordBytes()), e.Preshuffles(m)
	var shards []*offload.Shard
	for _, s := range m.Shards {
		shards = append(shards, all.shard(ctx, m, s))
	}
	var done atomic.Int64
	err = offload.Keep(ctx, e.Threads, e.Parsed, shards, func(finished *offload.Shard) {
		progress.Report(ctx, "decoding the images of "+s.Files.Path, done.Add(int64(finished.Images)), m.Records)
	})
	if errors.Is(err, offload.ErrUnreadable) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}

	// Collect what the summary and the normalization would otherwise learn from the pixels.
	kept := &core.Kept{Shards: m.Shards, Moments: make([]imagefile.Moments, ChannelCount(o))}
	for n, written := range shards {
		kept.Shards[n].SHA256 = written.Name
		for _, r := range written.Results {
			addImage(s.Seen, &r.Original)
			kept.Fingerprints = append(kept.Fingerprints, r.Fingerprint)
			for c, moments := range r.Moments {
				kept.Moments[c].Add(moments)
			}
		}
	}
	columns := []recordstore.Column{{Stride: PixelBytes(o)}, {Stride: classBytes, Mem: all.classes}}
	return &core.Table{Table: &recordstore.Table{Records: m.Records, Columns: columns}, Kept: kept}, nil
}

// Remake implements dataset.RemakeShards.
func Remake(ctx context.Context, o *Images, e *core.Env, s core.Split, m *shard.Manifest, names map[string]bool) error {
	lost := slices.DeleteFunc(slices.Clone(m.Shards), func(s shard.Shard) bool { return !names[s.SHA256] })
	if len(lost) == 0 {
		return nil
	}
	ctx = WithListings(ctx)
	changed := fmt.Errorf("%s has changed since the job was submitted; restore it, or submit the job again", s.Files.Path)
	all, err := Fitted(o, m.Fit).sourcesOf(ctx, e, s, m)
	defer all.close()
	if err != nil || int64(len(all.files)) != m.Records {
		return errors.Join(changed, err)
	}

	var shards []*offload.Shard
	wanted := make([]bool, m.Records)
	for _, s := range lost {
		shards = append(shards, all.shard(ctx, m, s))
		for i := range s.Records {
			wanted[m.FileIndex(s.First+i)] = true
		}
	}
	if err := all.unpack(ctx, e, s, func(i int) bool { return wanted[i] }); err != nil {
		return err
	}
	if err := offload.Write(ctx, e.Threads, e.Parsed, shards, func(*offload.Shard) {}); err != nil {
		return err
	}
	if !slices.EqualFunc(shards, lost, func(made *offload.Shard, s shard.Shard) bool { return made.Name == s.SHA256 }) {
		return changed
	}
	return nil
}
