package recordstore

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// randomTable returns a table with a number, a value of variable length and one of size bytes in each record.
func randomTable(t *testing.T, records, size int, memory int64) (*Table, *shard.Manifest, [][][]byte) {
	m := &shard.Manifest{Records: int64(records), Planes: []shard.Plane{
		{Type: shard.I32, Count: 1}, {Type: shard.U8, Count: size, Variable: true}, {Type: shard.U8, Count: size}}}
	random := rand.NewChaCha8([32]byte{})
	var rows [][][]byte
	table, err := (&Store{Spill: t.TempDir(), Limit: memory}).Fill("file", m, func(put func(...[]byte) error) (err error) {
		for i := 0; i < records && err == nil; i++ {
			value := make([]byte, size)
			_, _ = random.Read(value)
			rows = append(rows, [][]byte{binary.LittleEndian.AppendUint32(nil, uint32(i)), value[:random.Uint64()%uint64(size+1)], value})
			err = put(rows[i]...)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = table.Close() })

	m.Planes[1].Total = table.Columns[1].Size
	m.Shards = shard.Cut(m.Records, m.RecordBytes())
	return table, m, rows
}

func TestShardsDoNotDependOnHowTheyAreMade(t *testing.T) {
	for _, c := range []struct {
		records, size int
		preshuffled   bool
	}{{1, 1, true}, {3000, 5, true}, {700, 900, true}, {20, minRandomRead, true}, {700, 900, false}} {
		var want []shard.Shard
		for way, memory := range []int64{MemoryLimit, 20_000, 0, 0} {
			table, m, rows := randomTable(t, c.records, c.size, memory)
			m.Preshuffled = c.preshuffled
			to := Target{Cache: datacache.Dir(t.TempDir()), Spill: t.TempDir(), Consume: way == 3}
			if stored, err := table.Save(t.Context(), m, to); !stored || err != nil {
				t.Fatalf("%v, way %d: stored %v, error %v", c, way, stored, err)
			}

			if way == 0 {
				want = m.Shards
				checkRecords(t, Stored(m, to.Cache), rows)
			}
			if !to.Consume {
				checkRecords(t, table.Shards(m, true), rows)
			}
			if !slices.Equal(m.Shards, want) {
				t.Errorf("%v: way %d gives other shards", c, way)
			}
		}
	}
}

func checkRecords(t *testing.T, shards *Shards, rows [][][]byte) {
	t.Helper()
	cursor, scratch := shards.NewCursor(), make([]byte, minRandomRead)
	for i, row := range rows {
		table, at, err := cursor.Find(t.Context(), shards.m.StoredIndex(int64(i)))
		if err != nil {
			t.Fatal(err)
		}
		for c, want := range row {
			if got, err := table.Columns[c].Record(scratch, at); err != nil || !bytes.Equal(got, want) {
				t.Fatalf("record %d differs in column %d; error %v", i, c, err)
			}
		}
	}
}

func TestAShardWithAnotherChecksumIsNotStored(t *testing.T) {
	table, m, _ := randomTable(t, 1, 1, 0)
	m.Shards[0].SHA256 = "other"
	to := Target{Cache: datacache.Dir(t.TempDir())}
	if stored, err := table.Save(t.Context(), m, to); stored || err == nil || to.Cache.HasShards(Names(m)) {
		t.Errorf("stored %v, error %v", stored, err)
	}
}
