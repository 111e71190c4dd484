// Package buildinfo identifies this program by the version of its source and by its
// edition. Builds of the same edition train the same models, bit for bit, whatever
// their versions.
package buildinfo

import (
	"runtime/debug"
	"strings"
)

// Number is the release that this source is, or will be. deploy/version.sh reads it.
const Number = "0.8"

// Edition is the numerics version: from the same job and data, builds of the
// same edition train the same model, bit for bit. It covers everything else that a model
// depends on: kernels, layers, losses, optimizers, the exact sum of gradients, the way
// records are sampled and augmented, and random numbers.
//
// Raise it by one whenever any of these changes a bit of a result. The digests in
// pkg/tensor/pinned_test.go, pkg/nn/testdata/bits.txt and pkg/dataset/augment_test.go
// reveal most such changes. Also raise it when workers exchange other messages in a ring, as after
// a change to the trials of pkg/allreduce or internal/transport/overlap.
//
// Coordinators admit only workers and coordinators of their own edition. If a ring mixed
// editions, its replicas would differ, and a healthy machine would be blamed for it.
const Edition = 9

// LogVersion is the version of the entries in the Raft log. Raise it, at most once per release, when operations or
// their effects change. A coordinator reads the entries of earlier versions, but forms a group only with its own.
const LogVersion = 4

// version is set by the linker (see the Makefile).
var version string

// Version returns the version that the linker set. Otherwise it is Number, followed by the commit
// if the Go tool recorded one, as in 0.4+1a2b3c4d5e6f.
func Version() string {
	if version != "" {
		return version
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return Number
	}
	return versionOf(info)
}

func versionOf(info *debug.BuildInfo) string {
	const digits = 12 // of a commit
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" && len(s.Value) >= digits {
			return Number + "+" + s.Value[:digits]
		}
	}
	// Without a clone, only a pseudo-version names a commit: v0.0.0-20260102150405-1a2b3c4d5e6f.
	if parts := strings.Split(info.Main.Version, "-"); len(parts) > 2 {
		return Number + "+" + parts[len(parts)-1]
	}
	return Number
}
