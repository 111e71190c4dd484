package main

import (
	"fmt"
	"testing"
)

func TestAnyNumberOfRanksLearnsTheSameModel(t *testing.T) {
	var all []string
	for size := 1; size <= lanes; size++ {
		results, err := runRanks(size, train)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, results...)
	}
	for _, result := range all {
		var accuracy float64
		if _, err := fmt.Sscanf(result, "accuracy %f", &accuracy); err != nil || accuracy < 0.9 || result != all[0] {
			t.Errorf("got %s, and with one rank %s", result, all[0])
		}
	}
}
