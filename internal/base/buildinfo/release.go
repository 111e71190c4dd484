package buildinfo

import (
	"cmp"
	"fmt"
	"strings"
)

// ReleaseOf extracts the release number from a version string, such as 0.4 from 0.4+1a2b3c4d5e6f. It returns "" if the
// string contains no release number.
func ReleaseOf(version string) string {
	major, minor := parseRelease(version)
	if major == 0 && minor == 0 {
		return ""
	}
	return fmt.Sprintf("%d.%d", major, minor)
}

// CompareReleases compares two version strings by their release numbers. A version without a release number sorts
// first.
func CompareReleases(a, b string) int {
	majorA, minorA := parseRelease(a)
	majorB, minorB := parseRelease(b)
	return cmp.Or(cmp.Compare(majorA, majorB), cmp.Compare(minorA, minorB))
}

// TooOld reports whether a peer with the given version runs a release before [Previous]. A version without a release
// number comes from a custom build, and is accepted.
func TooOld(version string) bool {
	return ReleaseOf(version) != "" && CompareReleases(version, Previous) < 0
}

func parseRelease(version string) (major, minor uint) {
	if _, err := fmt.Sscanf(strings.TrimPrefix(version, "v"), "%d.%d", &major, &minor); err != nil {
		return 0, 0
	}
	return major, minor
}
