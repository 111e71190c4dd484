package buildinfo

import "fmt"

// FeatureLevel tells the scheduler which jobs this program can train. Every release has a level that is one higher than
// its predecessor's, from 9 in release 0.7 on. A worker announces its level, a queued job records the level that it
// needs (see job.Spec.FeatureLevel), and the scheduler compares the two. Model files and checkpoints contain no level.
//
// Releases up to 0.11 call this number the edition, in their messages and in the Raft log, and schedule by it in the
// same way. A leader of those releases therefore keeps a job away from workers that are too old, even though it cannot
// read the job.
const FeatureLevel = 15

// ReleaseOfLevel returns the release that has the given feature level, such as "0.12" for 14.
func ReleaseOfLevel(level int) string { return fmt.Sprint("0.", level-2) }

// LevelOfRelease is the inverse of [ReleaseOfLevel]. For "", it returns a level below that of every release.
func LevelOfRelease(release string) int {
	_, minor := parseRelease(release)
	return int(minor) + 2
}
