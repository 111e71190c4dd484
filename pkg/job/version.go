package job

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/base/defaults"
)

// checkVersion reports whether this program knows the release in the field "version", and records an error if not. It
// runs before validation: a job for a later release may have unknown fields, and errors about those fields would hide
// the real cause.
func checkVersion(root *node, ps *problems) bool {
	field := root.field("version")
	if field == nil {
		return true
	}

	switch release := releaseIn(field); {
	case versionOf(root) != 0:
		field.value = release // Store the version as a string, even if the file wrote it without quotes.
		return true
	case buildinfo.CompareReleases(release, buildinfo.Number) > 0:
		ps.add(field.at, "version: the job needs lockstep %.20s, and this is %s; install a newer release", release, buildinfo.Number)
	case release == "0.1": // Other programs rewrite an unquoted 0.10 as 0.1.
		ps.add(field.at, `version: 0.1 is not a version; for release 0.10, write "0.10" in quotes`)
	default:
		ps.add(field.at, `version: expected a release of lockstep in quotes, one of "%s", got %s`, strings.Join(defaults.Releases(), `", "`), field.describe())
	}
	return false
}

// versionOf returns the version in a job's field "version", or 0 if it has no valid one.
func versionOf(root *node) defaults.Version {
	field := root.field("version")
	if field == nil {
		return 0
	}
	return defaults.Release06 + defaults.Version(slices.Index(defaults.Releases(), releaseIn(field)))
}

// releaseIn returns the name of the release in the field "version".
func releaseIn(field *node) string {
	release := fmt.Sprint(field.value)
	if _, isNumber := field.value.(float64); isNumber && !slices.Contains(defaults.Releases(), release) {
		return field.spelling // Use the source text, because an unquoted 0.10 is parsed as the number 0.1.
	}
	return release
}
