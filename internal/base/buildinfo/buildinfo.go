// Package buildinfo holds the version numbers of this program: its release, its network protocol and its Raft log
// format. None of them affects the result of a job. The numerics have a version of their own, which package edition
// defines.
package buildinfo

import (
	"runtime/debug"
	"strings"
)

// Number is the number of the release that this source tree is, or is going to become. The script deploy/version.sh
// reads it from this file.
const Number = "0.13"

// Previous is the release before Number. It is the oldest release whose machines and commands work with this one.
const Previous = "0.12"

// Protocol is the version of the messages that workers exchange with each other and with the coordinator. It also
// covers the timing trials that workers run together in pkg/allreduce and internal/transport/overlap. Releases up to
// 0.7 call this number the edition.
//
// Peers refuse to talk to any other protocol version, so raising it would make rolling upgrades impossible. Instead,
// send a new message only in jobs that require a newer edition (numerics version), or only to workers that announce
// support for it in their Hello message, as they do for tunnels.
const Protocol = 9

// LogVersion is the newest version of the Raft log that this program can read. Raise it, at most once per release, when
// log operations or their effects change. A cluster starts to write a new version only when all of its coordinators can
// read it; see internal/cluster/logversion.go.
const LogVersion = 8

// BaseLogVersion is the Raft log version of release 0.7. A cluster writes this version until it has switched to a newer
// one.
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
	const digits = 12 // Length of an abbreviated commit hash.
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" && len(s.Value) >= digits {
			return Number + "+" + s.Value[:digits]
		}
	}
	// A build outside a Git clone records no commit. The commit may still appear in the module's pseudo-version, as in
	// v0.0.0-20260102150405-1a2b3c4d5e6f.
	if parts := strings.Split(info.Main.Version, "-"); len(parts) > 2 {
		return Number + "+" + parts[len(parts)-1]
	}
	return Number
}
