// Package verify detects a machine that computes wrong results.
//
// Comparing the parameters of the ranks cannot detect such a machine, because the all-reduce delivers its wrong
// gradient to every rank. The work is therefore done twice. Every rank first does the work of its right neighbor in the
// ring and then its own, and the ranks compare digests before they use the result:
//
//	offset 1   work of rank+1    digest                                             Begin
//	offset 0   own work          digest, all-reduce, checksum of the all-reduce
//	offset 2   work of rank+2    only after a mismatch: the third result decides    Compare
//
// The work is the gradient of a rank's lanes (its slices of the global batch), the evaluation of those lanes, or the
// rank's part of the Muon update. Doing the work of one rank is called a pass.
//
// With fewer than three ranks, there is no third result to break the tie. Each rank then repeats its work, and a faulty
// rank is identified only if it contradicts its own earlier result.
//
// # Cost
//
// Verified work takes twice as long and needs one more short all-reduce. For work that is not verified, this package
// allocates nothing.
package verify

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
)

// Verifier checks one rank's results against those that another rank computes from the same inputs. If no work is ever
// verified, the exported fields may stay unset.
type Verifier struct {
	// AllGather exchanges values among all ranks. In the result, element [i][r] is the i-th value of rank r.
	AllGather func(values ...uint64) ([][]uint64, error)
	Times     *timeline.Recorder
	// Always is true if the job verifies all of its work, rather than a sample.
	Always bool

	open, recomputing bool
	// neighbor is the digest that this rank computed for the next rank's work.
	neighbor  uint64
	pass      pass
	exchanges exchanges
}

// Work repeats the work of the rank that is offset places further along the ring. It records the results in the
// Verifier instead of sending them to the other ranks.
type Work func(offset int) error

// Mismatch is the error for results that should be bit-identical but differ. The job must roll back to a verified
// state.
type Mismatch struct {
	// What describes the result that differs, such as "the gradient".
	What  string
	Ranks []int
	// Outvoted is true if all of Ranks are known to be faulty. Otherwise Ranks lists the suspects, of which at least
	// one is faulty.
	Outvoted bool
}

// Error implements error.
func (m *Mismatch) Error() string { return fmt.Sprintf("ranks %v disagree on %s", m.Ranks, m.What) }

// Begin starts a verification by recomputing the work of the next rank in the ring. The caller then does its own work
// and calls Compare, or Close after an error.
//
// If the flag due is false, this work is not verified: Begin does nothing, and the other methods have no effect.
func (v *Verifier) Begin(due bool, work Work) (err error) {
	v.open = due
	if due {
		v.pass, v.exchanges = pass{}, exchanges{recorded: v.exchanges.recorded[:0]}
		v.neighbor, err = v.recompute(work, 1)
	}
	return err
}

// Close abandons the verification, if one is under way.
func (v *Verifier) Close() { v.open = false }

// Recomputing reports whether the work in progress is being done only to verify a result.
func (v *Verifier) Recomputing() bool { return v.recomputing }

// recompute does the work of the rank that is offset places further along the ring, and returns the digest of the
// results.
func (v *Verifier) recompute(work Work, offset int) (uint64, error) {
	defer v.Times.Enter(v.Times.Enter(timeline.Verification))
	v.recomputing = true
	err := work(offset)
	v.recomputing = false
	return v.endPass(), err
}

// Compare ends the verification by exchanging digests with the other ranks. It returns a [Mismatch] if two ranks got
// different results for the same work, or if the all-reduce produced a wrong sum. The first argument describes the work
// in that error, for example "the gradient".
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
	// The ranks computed the same results, so check the all-reduce itself. The checksum is linear: the checksum of what
	// each rank received must equal the sum of the checksums of what all ranks sent.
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

// byOwner reorders digests by the rank whose work they cover. In the input, element r is the digest that rank r
// computed for the work of rank r+offset. In the result, element r is the digest of rank r's work.
func byOwner(digests []uint64, offset int) []uint64 {
	cut := len(digests) - offset%len(digests)
	return slices.Concat(digests[cut:], digests[:cut])
}

// blame identifies the faulty ranks after a mismatch. first[r] is rank r's digest of its own work, and second[r] is its
// digest of the next rank's work. If the ring breaks before the tie is broken, every rank involved in the mismatch
// remains a suspect.
func (v *Verifier) blame(what string, first, second []uint64, work Work) error {
	n := len(first)
	if n == 1 {
		return &Mismatch{what, []int{0}, true}
	}
	// Compute a third result to break the tie. In a ring of two, offset 2 is this rank's own work again.
	third, err := v.recompute(work, 2)
	var repeated uint64
	if err == nil {
		repeated, err = v.recompute(work, 1)
	}
	var all [][]uint64
	if err == nil {
		all, err = v.AllGather(third, repeated)
	}
	if err != nil && v.Always {
		// The tie could not be broken, but no rollback is needed, so return the error instead of a Mismatch. Every step
		// of this job is verified, so nothing wrong has been committed. The step is verified again when the ring has
		// been rebuilt.
		return err
	}
	// A rank is a suspect if its digest differs from a neighbor's digest of the same work. It is faulty if it
	// contradicts its own earlier result, or if the third result agrees with the neighbor.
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
