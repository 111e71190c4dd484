package recordstore

import (
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func TestFillUsesTheExpectedSize(t *testing.T) {
	const records = 100
	m := &shard.Manifest{Planes: []shard.Plane{{Type: shard.F32, Count: 1}}}
	for _, c := range []struct {
		expected int64
		capacity int // 0 is a file
	}{{records, 4 * records}, {10 * records, 0}} {
		store := &Store{Spill: t.TempDir(), Limit: 8 * records, Records: c.expected}
		table, err := store.Fill("t", m, func(put func(...[]byte) error) (err error) {
			for i := 0; i < records && err == nil; i++ {
				err = put(make([]byte, 4))
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		if got := cap(table.Columns[0].Mem); got != c.capacity || table.Records != records {
			t.Errorf("expecting %d records: got %d in %d bytes of memory, want %d bytes", c.expected, table.Records, got, c.capacity)
		}
		if err := table.Close(); err != nil {
			t.Error(err)
		}
	}
}
