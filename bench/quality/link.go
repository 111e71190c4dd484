//go:build linux

package main

import "cmp"

// This file simulates the coordinator's link, over which a job gets its data and its pretrained model, and returns the
// trained model. `quality traffic` checks these bytes against real processes.

// goodput is the fraction of a link's bytes that is not protocol overhead.
const goodput = 0.95

// traffic holds the bytes that cross the coordinator's link during a job, in the order in which they travel.
type traffic struct {
	// The coordinator sends the data files to idle workers, and these return the encoded records.
	inputs, encoded float64
	// model is the pretrained model. The workers form a chain that forwards it while it arrives, so it counts once.
	model float64
	// These are shards: those of the first step, the rest of the first epoch, and those of the held-out records. In later
	// epochs, and when several workers need the same shard, the workers fetch shards from each other.
	first, rest, heldOut float64
	// delivered is the trained model, or its delta.
	delivered float64
}

// sent returns the bytes that the coordinator sends.
func (t traffic) sent() float64 { return t.inputs + t.model + t.first + t.rest + t.heldOut }

// received returns the bytes that the coordinator receives.
func (t traffic) received() float64 { return t.encoded + t.delivered }

// workersKeepShards reports whether the shards of a plan stay on the workers that encode them. Since release 0.12, the
// shards of photos do.
func (c comparison) workersKeepShards(r planRow) bool {
	return c.Format == "images" && r.Version != "0.11"
}

// traffic returns the bytes on the coordinator's link, for a plan and a pretrained model of the given size.
func (c comparison) traffic(r planRow, modelBytes float64) traffic {
	t := traffic{model: modelBytes, delivered: cmp.Or(c.DeltaBytes, modelBytes)}
	if c.workersKeepShards(r) {
		t.inputs = c.InputBytes
		return t
	}

	t.first, t.rest, t.heldOut = r.FirstBytes, r.EpochBytes-r.FirstBytes, r.HeldOutBytes
	if c.Format != "language" { // The leader tokenizes the texts of a language model itself.
		t.inputs, t.encoded = c.InputBytes, r.EpochBytes+r.HeldOutBytes
	}
	return t
}
