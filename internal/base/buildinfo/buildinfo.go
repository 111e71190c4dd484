// Package buildinfo identifies this program by the version of its source and by its
// edition. Builds of the same edition train the same models, bit for bit, whatever
// their versions.
package buildinfo

import "runtime/debug"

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
const Edition = 6

// version is set by the linker (see the Makefile).
var version string

// Version returns the version that the linker set, or otherwise the commit or module
// version that the Go tool recorded.
func Version() string {
	if version != "" {
		return version
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "unknown"
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" && len(s.Value) >= 12 {
			return "dev-" + s.Value[:12]
		}
	}
	return info.Main.Version
}
