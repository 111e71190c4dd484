package imagecache

import (
	"context"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/recordstore"
	"github.com/lockstep-ml/lockstep/internal/data/offload"
	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Images is an index of the decoded images in cached shards, from an earlier run on the same files with the same image
// size. With it, a job that changes only the split, the fold or the normalization decodes no images. Except for Read,
// its methods may be called on a nil pointer, and then do nothing.
type Images struct {
	dir   datacache.Dir
	key   string
	open  []*recordstore.Shards
	known map[ID]knownImage

	// The following fields record the images of the current run.
	splits  []decodedSplit
	pending []decodedImage // the images of the split that is being read
	fresh   bool           // true if some image was not in the cache
}

// ID identifies an image by the path of its split and its position among that split's images.
type ID struct {
	Path, Under string
	Number      int64
}

// decodedSplit is the cache's record of one split. Images[i] describes the image of record i.
type decodedSplit struct {
	Manifest *shard.Manifest
	Images   []decodedImage
}

type decodedImage struct {
	ID
	Height, Width       int
	Bits, Low, High     int
	Turned, Transparent bool
}

type knownImage struct {
	*decodedImage
	cursor *recordstore.Cursor
	record int64
}

// Open loads the index of decoded images that is stored under key. If there is none, it returns an empty index. The
// caller must close the result.
func Open(ctx context.Context, dir datacache.Dir, key string) *Images {
	d := &Images{dir: dir, key: key, known: map[ID]knownImage{}}
	var splits []decodedSplit
	if !d.dir.Get(d.key, &splits) {
		return d
	}
	for _, split := range splits {
		if shards := recordstore.Cached(ctx, d.dir, split.Manifest); shards != nil {
			d.open = append(d.open, shards)
			cursor := shards.NewCursor()
			for i := range split.Images {
				d.known[split.Images[i].ID] = knownImage{&split.Images[i], cursor, split.Manifest.StoredIndex(int64(i))}
			}
		}
	}
	return d
}

// Has reports whether an image was decoded before.
func (d *Images) Has(id ID) bool { return d != nil && d.known[id].cursor != nil }

// Read returns the cached pixels and the metadata of an image, for which Has must be true.
func (d *Images) Read(ctx context.Context, id ID) (offload.Result, error) {
	k := d.known[id]
	r := offload.Result{Original: imagefile.Image{Height: k.Height, Width: k.Width, Bits: k.Bits, Low: k.Low, High: k.High, Turned: k.Turned, Transparent: k.Transparent}}
	t, at, err := k.cursor.Find(ctx, k.record)
	if err == nil {
		r.Pixels, err = t.Columns[0].Record(make([]byte, t.Columns[0].Stride), at)
	}
	return r, err
}

// Begin starts recording the images of a new split.
func (d *Images) Begin() {
	if d != nil {
		d.pending = nil
	}
}

// Note remembers which image belongs to the next record of the current split, so that a later run can find its pixels.
func (d *Images) Note(id ID, of imagefile.Image) {
	if d != nil {
		d.pending = append(d.pending, decodedImage{id, of.Height, of.Width, of.Bits, of.Low, of.High, of.Turned, of.Transparent})
		d.fresh = d.fresh || !d.Has(id)
	}
}

// Stored finishes the current split. Call it once the split's shards, which m describes, are in the cache.
func (d *Images) Stored(m *shard.Manifest) {
	if d != nil && int64(len(d.pending)) == m.Records {
		d.splits = append(d.splits, decodedSplit{&shard.Manifest{Records: m.Records, Shards: m.Shards, Preshuffled: m.Preshuffled, Planes: slices.Clone(m.Planes)}, d.pending})
	}
}

// Publish writes the new index to the cache, if this run had to decode any image.
func (d *Images) Publish() {
	if d != nil && d.fresh {
		_ = d.dir.Put(d.key, d.splits) // Ignore the error: a failed write only causes a cache miss later.
	}
}

// Close releases the shards.
func (d *Images) Close() {
	for i := 0; d != nil && i < len(d.open); i++ {
		_ = d.open[i].Close() // Ignore the error: the shards were only read.
	}
}
