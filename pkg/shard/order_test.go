package shard

import (
	"slices"
	"testing"
)

// usedRecords returns the records of an epoch, sorted within each step. Their shards must have been announced.
func usedRecords(t *testing.T, d *Sampler, epoch int, perShard int64) (all []int64) {
	t.Helper()
	shards, until := make([][]int, d.Lanes()), make([]int, d.Lanes())
	for step := range d.StepsPerEpoch() {
		before := len(all)
		for lane := range d.Lanes() {
			if step == until[lane] {
				shards[lane], until[lane] = d.WindowShards(epoch, step, lane)
			}
			for _, r := range d.MicroBatch(nil, epoch, step, lane) {
				k := int(r / perShard)
				if all = append(all, r); !slices.Contains(shards[lane], k) || !slices.Contains(d.LaneShards(epoch, lane), k) || until[lane] > d.StepsPerEpoch() {
					t.Fatalf("step %d, lane %d: record %d, but shards %v until step %d", step, lane, r, shards[lane], until[lane])
				}
			}
		}
		slices.Sort(all[before:])
	}
	return all
}

func TestOrderDrawsAndDropLast(t *testing.T) {
	for _, shuffle := range []string{"global", "lane", "none"} {
		for _, want := range []int{47, 40} {
			d := sampler(t, manifest(3*47, 5, 7), 3, 10)
			if shuffle == "lane" {
				d.KeepLanes()
			}
			if d.SetEpochs(3, shuffle == "none", want == 40) != nil || !d.Endless() || d.EpochRecords() != int64(want) {
				t.Fatalf("%s: an epoch has %d records, want %d", shuffle, d.EpochRecords(), want)
			}
			for epoch := range 5 {
				got, first := usedRecords(t, d, epoch, 5), int64(epoch%3*47)
				inOrder := slices.IsSorted(got) && got[want-1] == first+int64(want)-1
				if slices.Sort(got); inOrder != (shuffle == "none") || len(got) != want || len(slices.Compact(got)) != want || got[0] < first || got[want-1] >= first+47 {
					t.Errorf("%s, epoch %d: records %v, in order: %v", shuffle, epoch, got, inOrder)
				}
			}
		}
	}
	if d := sampler(t, manifest(9, 5, 7), 3, 10); d.SetEpochs(2, false, false) == nil || d.SetEpochs(1, false, true) == nil {
		t.Error("9 records make 2 draws, or a whole batch of 10")
	}
}
