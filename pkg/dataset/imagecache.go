package dataset

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"runtime"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/store"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// imageCacheLimit bounds the bytes of an image cache, unless a single split is larger.
const imageCacheLimit = 32 << 30

// Decoding says how this process decodes images. It never affects the records.
type Decoding struct {
	// Cache is a directory that keeps decoded images for later jobs and for other processes; ""
	// means none. A split is found by the names and contents of its files and by the options that
	// affect its pixels. If the cache is damaged, full or read-only, the images are decoded again.
	Cache string
	// Threads is the largest number of images to decode at once; 0 means GOMAXPROCS.
	Threads int
}

// decodedImages is the part of a split's summary that only decoding reveals.
type decodedImages struct {
	Sizes *PartPictures `json:"sizes"`
	// Broken counts the images that were left out. BrokenIndex is its index in Part.Skipped, or -1.
	Broken      Skipped `json:"broken"`
	BrokenIndex int     `json:"broken_index"`
}

// loadCached returns the table of a split from the image cache, and first adds it if it is missing.
// It returns neither a table nor an error if the cache cannot be used.
func (o *Images) loadCached(ctx context.Context, e *env, s split, m *shard.Manifest) (*table, error) {
	if s.seen == nil {
		s.seen = &Part{}
	}
	s.digest = o.newDigest(m)
	var files int64
	err := o.readAll(ctx, e, s, m, false, func(r *Record) error {
		if files++; r.Err != nil {
			return r.Err
		}
		return nil
	})
	if err != nil || files == 0 {
		return nil, ctx.Err() // decoding reports the first error in the order of the files
	}
	cached := *e
	cached.Store = store.Store{Cache: e.decoding.Cache, Key: cacheKey(s.digest)}
	var decoded decodedImages
	if t := cached.Lookup(ctx, m.Planes, &decoded, time.Now()); t != nil {
		decoded.addTo(s.seen)
		t.Columns[0].Name = s.files.Path
		return &table{Table: t, cacheKey: decoded.streamable(cached.Key)}, nil
	}
	if cached.MakeRoom(files*m.RecordBytes(), imageCacheLimit, time.Now()) != nil {
		return nil, nil
	}
	s.digest, s.images = o.newDigest(m), files
	t, err := o.decodeTable(ctx, &cached, s, m)
	switch {
	case errors.Is(err, store.ErrWrite):
		return nil, nil
	case err == nil && cacheKey(s.digest) == cached.Key: // no file has changed meanwhile
		decoded = decodedOf(s.seen)
		_ = cached.Publish(ctx, t.Table, decoded) // a failure only causes a cache miss
		t.cacheKey = decoded.streamable(cached.Key)
	case err == nil:
		t.Forget()
	}
	return t, err
}

// streamable returns key if the table has a record for every image file, and otherwise "".
func (d decodedImages) streamable(key string) string {
	if d.BrokenIndex >= 0 {
		return ""
	}
	return key
}

// link lets streams find the table in the image cache by its manifest, without hashing all files.
// A table without a key removes the link, which may stem from the same images without broken ones.
func (t *table) link(cache string, m *shard.Manifest) {
	if cache != "" && m.Format == imagesFormat().Name {
		_ = (&store.Store{Cache: cache, Key: t.cacheKey}).Link(m.Digest()) // a failure only causes a cache miss
	}
}

// errCacheMiss means that the remaining images of a stream must be decoded.
var errCacheMiss = errors.New("the image cache lacks the record")

// stream is each for the split of a manifest. It takes the pixels from the image cache as far as
// they match the manifest's checksums.
func (o *Images) stream(ctx context.Context, e *env, s split, m *shard.Manifest, f func(*Record) error) error {
	done, err := o.of(m.Fit).streamCached(ctx, e, s, m, f)
	if !errors.Is(err, errCacheMiss) {
		return err
	}
	return o.each(ctx, e, s, m, func(r *Record) error {
		if done--; done >= 0 {
			return nil
		}
		return f(r)
	})
}

// streamCached returns the number of records that it has passed to f.
func (o *Images) streamCached(ctx context.Context, e *env, s split, m *shard.Manifest, f func(*Record) error) (done int64, err error) {
	t := store.OpenLink(e.decoding.Cache, m)
	if t == nil {
		return 0, errCacheMiss
	}
	defer t.Close() // opened for reading only
	verifier := (&Set{m: m, t: &table{Table: t}, checked: newChecks(m)}).newReader()
	r := Record{planes: make([][]byte, len(t.Columns))}
	for i, c := range t.Columns {
		r.planes[i] = make([]byte, c.Stride)
	}
	err = o.files(ctx, e, s, func(file imageFile) (err error) {
		if done == m.Records || verifier.verify(done) != nil {
			return errCacheMiss
		}
		for i := range t.Columns {
			if r.planes[i], err = t.Columns[i].Record(r.planes[i], done); err != nil {
				return errCacheMiss
			}
		}
		r.Number, r.File = file.number, file.Name
		done++
		return f(&r)
	})
	return done, err
}

// newDigest returns a hash of everything that determines a table, except the files. The version
// of Go is part of it because the standard library's decoders may change.
func (o *Images) newDigest(m *shard.Manifest) hash.Hash {
	h := sha256.New()
	fmt.Fprintf(h, "%v %s %+v %+v %v %q %+v\n", buildinfo.Edition, runtime.Version(), o.encoder(), o.rules(), o.Broken, m.Fit.Classes, m.Planes)
	return h
}

func cacheKey(digest hash.Hash) string { return hex.EncodeToString(digest.Sum(nil)[:16]) }

func decodedOf(p *Part) decodedImages {
	d := decodedImages{Sizes: p.Pictures, BrokenIndex: slices.IndexFunc(p.Skipped, func(s Skipped) bool { return s.Reason == brokenImage })}
	if d.BrokenIndex >= 0 {
		d.Broken = p.Skipped[d.BrokenIndex]
	}
	return d
}

func (d decodedImages) addTo(p *Part) {
	if p.Pictures = d.Sizes; d.BrokenIndex >= 0 {
		p.Skipped = slices.Insert(p.Skipped, min(d.BrokenIndex, len(p.Skipped)), d.Broken)
	}
}
