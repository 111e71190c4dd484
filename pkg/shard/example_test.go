package shard_test

import (
	"fmt"
	"log"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Two ranks divide the four lanes of a job. The records of a lane depend only on the epoch and
// the step, so any number of ranks would train on the same micro-batches.
func Example() {
	const records, seed, lanes, globalBatch = 14, 1, 4, 8
	sampler, err := shard.ForRecords(records, seed, lanes, globalBatch)
	if err != nil {
		log.Fatal(err)
	}
	for step := range sampler.StepsPerEpoch() {
		for rank, own := range shard.AssignLanes(lanes, 2, nil) {
			for _, lane := range own {
				fmt.Printf("step %d, rank %d, lane %d: %v\n", step, rank, lane, sampler.MicroBatch(nil, 0, step, lane))
			}
		}
	}
	// Output:
	// step 0, rank 0, lane 0: [0 10]
	// step 0, rank 0, lane 1: [13 2]
	// step 0, rank 1, lane 2: [11 3]
	// step 0, rank 1, lane 3: [5 4]
	// step 1, rank 0, lane 0: [12 8]
	// step 1, rank 0, lane 1: [7 9]
	// step 1, rank 1, lane 2: [1]
	// step 1, rank 1, lane 3: [6]
}
