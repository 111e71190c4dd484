package shard

import (
	"fmt"
	"math"
)

// maxRuns bounds the memory of a sampler without a manifest, at about 50 bytes for each run.
const maxRuns = 1 << 20

// ForRecords is NewSampler for the records 0 to n-1 that a program reads by itself, without a manifest. Each epoch is
// a random permutation of all of them. Above 2^20 records it permutes short runs, and shuffles those within windows.
func ForRecords(n int64, seed uint64, lanes, globalBatch int) (*Sampler, error) {
	if n < 1 || n > math.MaxInt32 {
		return nil, fmt.Errorf("%d records: must be 1 to %d", n, math.MaxInt32)
	}
	length := (n + maxRuns - 1) / maxRuns
	runs := make([]Shard, 0, (n+length-1)/length)
	for first := int64(0); first < n; first += length {
		runs = append(runs, Shard{First: first, Records: min(length, n-first)})
	}

	d, err := newSampler(runs, n, maxWindow, lanes, globalBatch)
	if err != nil {
		return nil, err
	}
	d.seed, d.shuffle = seed, true
	return d, nil
}
