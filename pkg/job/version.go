package job

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
)

// recordOf determines which version of lockstep's default settings a job file uses. It takes the version from the
// file's comment "# lockstep: defaults N", if there is one. If the job also has a "version" field, readVersion later
// overrides the result.
func recordOf(text []byte, root *node) defaults.Record {
	record := defaults.Record{Mark: defaults.MarkOf(text)}
	if record.Version != 0 || root.field("version") != nil {
		return record
	}

	if line, meant := defaults.MisspelledMark(text); line > 0 {
		record.Notes = []string{fmt.Sprintf("line %d looks like it selects a version of the defaults, but it is an ordinary comment and has no effect; "+
			"to select that version, use %s",
			line, remedy.Set("version", meant.Release()))}
	}
	return record
}

// readVersion copies the field "version" into s.record, and reports whether this program supports that version. It runs
// before validation: a job for a later release may have unknown fields, and errors about those fields would hide the
// real cause.
func (s *source) readVersion(ps *problems) bool {
	field := s.root.field("version")
	if field == nil {
		return true
	}

	release, known := fmt.Sprint(field.value), defaults.Releases()
	if _, isNumber := field.value.(float64); isNumber && !slices.Contains(known, release) {
		release = field.spelling // Use the source text, because an unquoted 0.10 is parsed as the number 0.1.
	}

	switch i := slices.Index(known, release); {
	case i >= 0:
		field.value = release // Store the version as a string, even if the file wrote it without quotes.
		if v := defaults.Release06 + defaults.Version(i); v != s.record.Version {
			s.record.Mark = defaults.Mark{Version: v}
		}
		return true
	case buildinfo.CompareReleases(release, defaults.Newest.Release()) > 0:
		ps.add(field.at, "version: the job needs lockstep %.20s, and this is %s; install a newer release", release, buildinfo.Number)
	case release == "0.1": // Other programs rewrite an unquoted 0.10 as 0.1.
		ps.add(field.at, `version: 0.1 is not a version; for release 0.10, write "0.10" in quotes`)
	default:
		ps.add(field.at, `version: expected a release of lockstep in quotes, one of "%s", got %s`, strings.Join(known, `", "`), field.describe())
	}
	return false
}
