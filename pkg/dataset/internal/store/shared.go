package store

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Several processes may share a cache without locks, if its keys determine the content of the
// tables. Besides its columns such a table has a header file: a CRC-32C of the rest of that file and
// of all columns, followed by JSON. The header is written last and verified by every reader, so a
// table that is incomplete, damaged or partly evicted is a cache miss. Columns must be of fixed size.

// header is the JSON of a header file.
type header struct {
	Records  int64 `json:"records"`
	Metadata any   `json:"metadata"`
}

func (e *Store) headerFile() string { return filepath.Join(e.Cache, e.Key+"-header.table") }

// MakeRoom evicts tables so that the cache stays within limit, and within half of the disk space
// that it could use, with a further table of size bytes. A table beyond limit replaces all others.
// It returns ErrWrite if the disk is too small.
func (e *Store) MakeRoom(size, limit int64, now time.Time) error {
	if err := os.MkdirAll(e.Cache, 0o700); err != nil {
		return fmt.Errorf("%w: %w", ErrWrite, err)
	}
	e.Sweep(now)
	if space, total := (machine.Faults{}).DiskSpace(e.Cache); total > 0 {
		for _, file := range tablesByUse(e.Cache) {
			space += file.Size()
		}
		if size > space/2 {
			return fmt.Errorf("%w: it would fill %s", ErrWrite, e.Cache)
		}
		limit = min(limit, space/2)
	}
	_ = Evict(e.Cache, limit-size, now, nil) // another process may evict too, or have a file open on Windows
	return nil
}

// Publish writes the header of a table that Fill made, with metadata for Lookup to return.
func (e *Store) Publish(ctx context.Context, t *Table, metadata any) error {
	text, err := json.Marshal(header{t.Records, metadata})
	if err != nil {
		return err
	}
	sum, err := t.crc(ctx, text)
	if err != nil {
		return err
	}
	t.share()
	return atomicfile.WriteUnsynced(e.headerFile(), atomicfile.Bytes(append(binary.LittleEndian.AppendUint32(nil, sum), text...)))
}

// Lookup opens and verifies a published table, marks it as used, and decodes its metadata. It
// returns nil on a cache miss.
func (e *Store) Lookup(ctx context.Context, planes []shard.Plane, metadata any, now time.Time) *Table {
	file, err := os.ReadFile(e.headerFile())
	h := header{Metadata: metadata}
	if err != nil || len(file) < crc32.Size || json.Unmarshal(file[crc32.Size:], &h) != nil {
		return nil
	}
	t := e.Reuse(&shard.Manifest{Records: h.Records, Planes: planes})
	if t == nil {
		return nil
	}
	if sum, err := t.crc(ctx, file[crc32.Size:]); err != nil || sum != binary.LittleEndian.Uint32(file) {
		_ = t.Close() // opened for reading only
		return nil
	}
	for _, p := range t.Columns {
		_ = os.Chtimes(p.Cached, now, now) // only the order of eviction depends on it
	}
	_ = os.Chtimes(e.headerFile(), now, now)
	t.share()
	return t
}

func linkFile(cache, digest string) string { return filepath.Join(cache, digest+"-link.table") }

// Link records that the store's table holds the records of the manifest with that digest. Without
// a key, it removes the link.
func (e *Store) Link(digest string) error {
	if e.Key == "" {
		return os.Remove(linkFile(e.Cache, digest))
	}
	return atomicfile.WriteUnsynced(linkFile(e.Cache, digest), atomicfile.Bytes([]byte(e.Key)))
}

// OpenLink opens the table that was linked to m, or returns nil. The caller must verify the
// checksums of the shards that it reads.
func OpenLink(cache string, m *shard.Manifest) *Table {
	if cache == "" {
		return nil
	}
	key, err := os.ReadFile(linkFile(cache, m.Digest()))
	if err != nil {
		return nil
	}
	t := (&Store{Cache: cache, Key: filepath.Base(string(key))}).Reuse(m)
	if t != nil {
		t.share()
	}
	return t
}

// share makes Forget and Evict leave the table's files alone: they belong to the shared cache.
func (t *Table) share() {
	for i := range t.Columns {
		t.Columns[i].Cached = ""
	}
}

// crc returns the CRC-32C of prefix and all columns.
func (t *Table) crc(ctx context.Context, prefix []byte) (uint32, error) {
	h := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	h.Write(prefix)
	for i := range t.Columns {
		if err := t.Columns[i].Scan(ctx, t.Records, func(_ int64, b []byte) { h.Write(b) }); err != nil {
			return 0, err
		}
	}
	return h.Sum32(), nil
}
