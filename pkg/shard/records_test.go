package shard

import (
	"math"
	"testing"
)

func TestForRecordsUsesEachRecordOnce(t *testing.T) {
	const lanes, batch = 3, 1000
	for _, n := range []int64{1, 2, 2500, maxRuns + 1} {
		d, err := ForRecords(n, 7, lanes, batch)
		if err != nil {
			t.Fatal(err)
		}
		uses := make([]int, n)
		for step := range d.StepsPerEpoch() {
			for lane := range lanes {
				for _, record := range d.MicroBatch(nil, 1, step, lane) {
					uses[record]++
				}
			}
		}
		for record, count := range uses {
			if count != 1 {
				t.Fatalf("record %d of %d is used %d times", record, n, count)
			}
		}
	}
}

// Sorted data must not give a lane only one class, or the same records in every epoch.
func TestForRecordsMixesAllRecords(t *testing.T) {
	const n = 4000
	d, err := ForRecords(n, 7, 4, n)
	if err != nil {
		t.Fatal(err)
	}
	before, low, again := map[int64]bool{}, 0, 0
	for _, record := range d.MicroBatch(nil, 0, 0, 0) {
		before[record] = true
	}
	for _, record := range d.MicroBatch(nil, 1, 0, 0) {
		if record < n/2 {
			low++
		}
		if before[record] {
			again++
		}
	}
	if low < 430 || low > 570 || again < 190 || again > 310 { // five deviations around 500 and 250
		t.Errorf("of the lane's 1000 records, %d are from the first half, and it had %d in the epoch before", low, again)
	}
}

func TestForRecordsRefusesBadSizes(t *testing.T) {
	for _, c := range [][3]int{{0, 1, 1}, {-1, 1, 1}, {math.MaxInt32 + 1, 1, 1}, {9, 0, 1}, {9, 4, 3}} {
		if _, err := ForRecords(int64(c[0]), 1, c[1], c[2]); err == nil {
			t.Errorf("records, lanes and batch %v: no error", c)
		}
	}
}
