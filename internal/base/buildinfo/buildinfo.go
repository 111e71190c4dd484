// Package buildinfo identifies this program by the version of its source, and by the versions of the messages
// that it exchanges. What a job computes depends on none of them: see package edition.
package buildinfo

import (
	"runtime/debug"
	"strings"
)

// Number is the release that this source is, or will be. deploy/version.sh reads it.
const Number = "0.11"

// Protocol is the version of the messages in a ring and in a worker's session, which includes the trials of
// pkg/allreduce and internal/transport/overlap. Releases up to 0.7 call it the edition.
//
// Peers refuse another version, so raising it would end rolling upgrades. Instead, use a new message only in jobs of a
// new edition, or with workers that announce it in their Hello, as they do tunnels.
const Protocol = 9

// LogVersion is the newest version of the Raft log that this program reads. Raise it, at most once per release, when
// operations or their effects change. A cluster writes it once all coordinators read it: see pkg/cluster/logversion.go.
const LogVersion = 7

// BaseLogVersion is the log version of release 0.7, which a cluster writes until it has raised its own.
const BaseLogVersion = 4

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
