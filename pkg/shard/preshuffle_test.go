package shard

import (
	"slices"
	"testing"
)

func TestPreshufflingIsAPermutation(t *testing.T) {
	for _, records := range []int64{1, 2, 3, 4, 5, 99, 100, 101, 4097, 1<<31 - 1} {
		m := &Manifest{Records: records, Preshuffled: true}
		for i := max(records-5000, 0); i < records; i++ {
			if j := m.FileIndex(i); j < 0 || j >= records || m.StoredIndex(j) != i {
				t.Fatalf("record %d of %d is %d in the file, which is stored as %d", i, records, j, m.StoredIndex(j))
			}
		}
	}
}

func TestPreshufflingNeverChanges(t *testing.T) {
	m := &Manifest{Records: 1_234_567, Preshuffled: true}
	got := []int64{m.FileIndex(0), m.FileIndex(1), m.FileIndex(m.Records - 1)}
	if want := []int64{1147305, 765922, 551189}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
