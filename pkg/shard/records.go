package shard

import (
	"fmt"
	"math"
)

// maxRuns limits the number of runs of consecutive records that ForRecords shuffles. Each run takes about 50 bytes, so
// this bounds the sampler's memory.
const maxRuns = 1 << 20

// ForRecords returns a shuffling sampler for the records 0 to n-1. Unlike [NewSampler] it needs no manifest, so it
// suits a program that reads its records itself.
//
// Each epoch is a random permutation of all records. Above 2^20 records the shuffle has two levels: it permutes short
// runs of consecutive records, and then shuffles the records within large windows.
func ForRecords(n int64, seed uint64, lanes, globalBatch int) (*Sampler, error) {
	if n < 1 || n > math.MaxInt32 {
		return nil, fmt.Errorf("the dataset has %d records, but it must have 1 to %d", n, math.MaxInt32)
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
