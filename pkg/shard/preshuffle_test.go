package shard

import (
	"slices"
	"strings"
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

func TestRecordsInOrderNeedOnlyABoundedWindow(t *testing.T) {
	const records, size = 100_000, 3 * 224 * 224
	m := &Manifest{Version: Version, Records: records, Window: records, Shards: Cut(records, size), Planes: []Plane{{Role: RoleX, Type: U8, Count: size}}}
	for i := range m.Shards {
		m.Shards[i].SHA256 = strings.Repeat("0", 64)
	}

	evaluation, err := Sequential(m, 1, 8)
	if err != nil {
		t.Fatal(err)
	}
	ordered, _ := NewSampler(m, 0, 1, 8)
	if err := ordered.SetEpochs(1, true, false); err != nil {
		t.Fatal(err)
	}

	for _, d := range []*Sampler{evaluation, ordered} {
		if shards, _ := d.WindowShards(0, 1000, 0); len(shards) > 3 {
			t.Errorf("a step holds %d of %d shards", len(shards), len(m.Shards))
		}
	}
}
