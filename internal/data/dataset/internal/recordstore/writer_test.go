package recordstore

import (
	"bytes"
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

func TestColumnOfUnknownSizeStaysWithinTheLimit(t *testing.T) {
	const limit = 1000
	for _, size := range []int{1, 300, 520, limit} {
		w := (&Store{Spill: t.TempDir(), Limit: limit}).NewWriter("t", 0, shard.Plane{Type: shard.U8, Count: 1})
		want := make([]byte, size)
		for i := range want {
			want[i] = byte(i)
			if _, err := w.Write(want[i : i+1]); err != nil || cap(w.buf) > limit {
				t.Fatalf("byte %d: %d bytes of memory, %v", i, cap(w.buf), err)
			}
		}
		const smallestAllocation = 8
		c, err := w.Finish()
		if err != nil || !bytes.Equal(c.Mem, want) || cap(c.Mem) > max(size+size/4, smallestAllocation) {
			t.Errorf("%d bytes: got %d in %d bytes of memory, %v", size, len(c.Mem), cap(c.Mem), err)
		}
	}
}
