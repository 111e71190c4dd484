// Package verify catches a machine that computes wrongly. Comparing replicas cannot, because a wrong
// gradient reaches all of them. So every rank first does the work of its right neighbor, then its own,
// and the ranks compare digests before they use the result:
//
//	offset 1   work of rank+1    digest                                             Begin
//	offset 0   own work          digest, all-reduce, checksum of the all-reduce
//	offset 2   work of rank+2    only after a mismatch: the third result decides    Compare
//
// The work is the gradient of a rank's lanes, their evaluation, or its part of Muon's update.
//
// With fewer than three ranks there is no third result. Each rank then repeats its work, and only
// one that contradicts itself is identified.
//
// # Cost
//
// Verified work takes twice as long, and one more short all-reduce. Other work allocates nothing here.
package verify

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
)

// Verifier verifies the work of one rank. Its fields are needed only for work that is due.
type Verifier struct {
	// AllGather returns the values of all ranks, by value and then by rank.
	AllGather func(values ...uint64) ([][]uint64, error)
	Times     *timeline.Recorder
	// Always means that all work of the job is verified.
	Always bool

	open, recomputing bool
	neighbor          uint64 // the digest at offset 1
	pass              pass
	exchanges         exchanges
}

// Work does the work of the rank that is some places further in the ring, and notes the results in the Verifier
// instead of sending them.
type Work func(offset int) error

// Mismatch means that results differ that must be bit-identical. The job must go back to a verified state.
type Mismatch struct {
	What     string // differs
	Ranks    []int
	Outvoted bool // the ranks are faulty; otherwise at least one of them is
}

// Error implements error.
func (m *Mismatch) Error() string { return fmt.Sprintf("ranks %v disagree on %s", m.Ranks, m.What) }

// Begin does the neighbor's work if a verification is due. The rank then does its own, and calls Compare, or Close
// after an error. If none is due, the other methods have no effect.
func (v *Verifier) Begin(due bool, work Work) (err error) {
	if v.open = due; due {
		v.pass, v.exchanges = pass{}, exchanges{recorded: v.exchanges.recorded[:0]}
		v.neighbor, err = v.recompute(work, 1)
	}
	return err
}

// Close abandons the verification, if one is under way.
func (v *Verifier) Close() { v.open = false }

// Recomputing reports whether the current work is only done for its digest.
func (v *Verifier) Recomputing() bool { return v.recomputing }

// recompute returns the digest of the work at an offset.
func (v *Verifier) recompute(work Work, offset int) (uint64, error) {
	defer v.Times.Enter(v.Times.Enter(timeline.Verification))
	v.recomputing = true
	err := work(offset)
	v.recomputing = false
	return v.endPass(), err
}

// Compare ends the verification. It returns a Mismatch if two ranks have different results for the same work, which
// what names, or if the ring has summed wrongly.
func (v *Verifier) Compare(what string, work Work) error {
	if !v.open {
		return nil
	}
	defer v.Close()
	sent, received := v.checksums()
	all, err := v.AllGather(v.endPass(), v.neighbor, uint64(sent), uint64(received))
	if err != nil {
		return err
	}
	if !slices.Equal(all[0], byOwner(all[1], 1)) {
		return v.blame(what, all[0], all[1], work)
	}
	var sum uint32
	var ranks []int
	for rank, part := range all[2] {
		sum, ranks = sum+uint32(part), append(ranks, rank)
	}
	if slices.ContainsFunc(all[3], func(got uint64) bool { return uint32(got) != sum }) {
		return &Mismatch{What: "the all-reduce", Ranks: ranks}
	}
	return nil
}

// byOwner orders digests that the ranks computed at an offset by the rank that owns the lanes.
func byOwner(digests []uint64, offset int) []uint64 {
	cut := len(digests) - offset%len(digests)
	return slices.Concat(digests[cut:], digests[:cut])
}

// blame finds out who has caused a mismatch between the digests at the offsets 0 and 1. If the ring
// breaks meanwhile, all who took part in the mismatch remain suspects.
func (v *Verifier) blame(what string, first, second []uint64, work Work) error {
	n := len(first)
	if n == 1 {
		return &Mismatch{what, []int{0}, true}
	}
	third, err := v.recompute(work, 2) // with two ranks, their own lanes
	var repeated uint64
	if err == nil {
		repeated, err = v.recompute(work, 1)
	}
	var all [][]uint64
	if err == nil {
		all, err = v.AllGather(third, repeated)
	}
	if err != nil && v.Always {
		return err // nothing wrong was committed, and the next generation verifies the step again
	}
	var suspects, faulty []int
	for rank := range n {
		left, right := (rank+n-1)%n, (rank+1)%n
		asOwner, asChecker := first[rank] != second[left], second[rank] != first[right]
		if asOwner || asChecker {
			suspects = append(suspects, rank)
		}
		if err != nil {
			continue
		}
		votes := byOwner(all[0], 2)
		contradicts := all[1][rank] != second[rank] || n == 2 && votes[rank] != first[rank]
		outvoted := n > 2 && (asOwner && votes[rank] == second[left] || asChecker && votes[right] == first[right])
		if contradicts || outvoted {
			faulty = append(faulty, rank)
		}
	}
	if len(faulty) > 0 {
		return &Mismatch{what, faulty, true}
	}
	return &Mismatch{What: what, Ranks: suspects}
}
